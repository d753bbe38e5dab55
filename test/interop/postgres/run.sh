#!/usr/bin/env bash
# suite: postgres waits 25 PostgreSQL streams against a real server, with the race detector
set -euo pipefail
: "${SUITE:?run this with make suite}"

export GOGC=${GOGC:-400} # as in `make test`
hack/need.sh postgres
hack/need.sh pgbouncer
hack/test.sh -count=1 -timeout 20m ./test/interop/postgres "$@"
