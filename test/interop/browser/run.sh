#!/usr/bin/env bash
# suite: browser alone 20 The console, the JavaScript client and the pages of the manual and examples in Chromium and Firefox (SCREENSHOTS=/some/dir)
#
# Playwright starts each browser in a new session. Linux gives a session as much CPU time as all the rest of CI together,
# whatever their priorities, so another suite's brokers would miss their deadlines beside this one.
set -euo pipefail
: "${SUITE:?run this with make suite}"

for need in browser postgres python kcat; do hack/need.sh $need; done
make bin/felix
go build -buildvcs=false -o bin/order-worker ./examples/order-worker
if bin=$(hack/prebuilt.sh nodejs); then PATH=$bin:$PATH; fi
hack/npm.sh test "$@"
