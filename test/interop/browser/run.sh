#!/usr/bin/env bash
# suite: browser waits 20 The console, the JavaScript client and the pages of the manual and examples in Chromium and Firefox (SCREENSHOTS=/some/dir)
set -euo pipefail
: "${SUITE:?run this with make suite}"

for need in browser postgres python kcat; do hack/need.sh $need; done
make bin/felix
go build -buildvcs=false -o bin/order-worker ./examples/order-worker
if bin=$(hack/prebuilt.sh nodejs); then PATH=$bin:$PATH; fi
hack/npm.sh test "$@"
