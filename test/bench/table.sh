#!/usr/bin/env bash
# Produces the figures for docs/benchmarks.md. Builds felix and the reference programs, alternates their runs, prints
# a table and saves the results in dist/. For the arguments, see `go run ./test/bench -h`.
#
#   REFERENCES=DIR test/bench/table.sh             DIR has quiclimit/ and natsbench/, each a Go module
#   QUICLIMIT=FILE NATSBENCH=FILE test/bench/table.sh -n 3 -only '10 x 4 KiB'
#
# Comparisons are skipped if their reference program is missing. Run this on an idle host.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
cd "$root"
mkdir -p dist

# Stamp the version, which appears in the report.
version=$(git describe --tags --always --dirty 2>/dev/null || echo unknown)
CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=$version" -o dist/felix-bench ./cmd/felix
go build -buildvcs=false -o dist/bench-table ./test/bench
CGO_ENABLED=0 go build -C test/bench/natsfanout -buildvcs=false -trimpath -o "$root/dist/natsfanout" .

if [ -n "${REFERENCES:-}" ]; then
	for name in quiclimit natsbench; do
		(cd "$REFERENCES/$name" && go build -o "$root/dist/$name" .)
	done
	QUICLIMIT=${QUICLIMIT:-$root/dist/quiclimit}
	NATSBENCH=${NATSBENCH:-$root/dist/natsbench}
fi
export QUICLIMIT=${QUICLIMIT:-} NATSBENCH=${NATSBENCH:-}
[ -n "$QUICLIMIT" ] || echo "table.sh: no quiclimit (REFERENCES or QUICLIMIT): skipping its comparisons" >&2
[ -n "$NATSBENCH" ] || echo "table.sh: no natsbench (REFERENCES or NATSBENCH): skipping its comparisons" >&2

stamp=$(date +%Y%m%d-%H%M%S)
dist/bench-table -felix dist/felix-bench -natsfanout dist/natsfanout -svg "dist/bench-$stamp.svg" \
	-raw "dist/bench-$stamp.jsonl" "$@" | tee "dist/bench-$stamp.md"
echo "saved: dist/bench-$stamp.md dist/bench-$stamp.svg dist/bench-$stamp.jsonl" >&2
