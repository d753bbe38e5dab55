#!/usr/bin/env bash
# Runs the Go microbenchmarks and prints benchstat's summary, or a comparison with the results in OLD.
# To compare a whole broker between revisions, use hack/ab.sh.
#
#   hack/bench.sh                            -> dist/bench.txt
#   OLD=dist/before.txt hack/bench.sh        compare
#   BENCH=Ring COUNT=10 hack/bench.sh ./broker/stream
set -euo pipefail
cd "$(dirname "$0")/.."

[ $# -gt 0 ] || set -- ./broker/... ./client/...
benchstat=$(hack/tool.sh benchstat)
mkdir -p dist
out=${OUT:-dist/bench.txt}
go test -run '^$' -bench "${BENCH:-.}" -benchmem -count "${COUNT:-6}" -timeout 30m "$@" | tee "$out"
"$benchstat" ${OLD:+"$OLD"} "$out"
