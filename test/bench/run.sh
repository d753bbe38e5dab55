#!/usr/bin/env bash
# suite: paired soak 90 Broker CPU in fan-out and Kafka produce, against the newest release (BASE=COMMIT, PAIRS=16, ONLY=regexp, QUICK=1)
set -euo pipefail
: "${SUITE:?run this with make suite}"

hack/ab.sh "${BASE:-release}" "$@"
