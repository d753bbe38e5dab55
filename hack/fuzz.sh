#!/usr/bin/env bash
# Runs every fuzz target for a limited time. A failing input is saved in its package's testdata/fuzz, where `make test`
# runs it.
#
#   FUZZTIME=5m hack/fuzz.sh                        longer
#   hack/fuzz.sh ./broker/wire                      one package
set -euo pipefail
cd "$(dirname "$0")/.."

time=${FUZZTIME:-10s}
[ $# -gt 0 ] || set -- ./...

count=0
for package in $(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@"); do
	# Find the targets in the source, so that packages without one are not compiled.
	dir=$(go list -f '{{.Dir}}' "$package")
	for target in $(sed -n -E 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' "$dir"/*_test.go); do
		echo "--- $package $target"
		go test -run '^$' -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 10s "$package"
		count=$((count + 1))
	done
done
echo "fuzz: $count targets, $time each, nothing found"
