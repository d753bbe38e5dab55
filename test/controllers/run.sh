#!/usr/bin/env bash
# suite: controllers waits 30 The operator against a real API server, with a statement coverage of at least FLOOR=80 percent
set -euo pipefail
: "${SUITE:?run this with make suite}"

KUBEBUILDER_ASSETS=$(hack/k8s/build.sh control)
export KUBEBUILDER_ASSETS
mkdir -p dist
profile=dist/controllers.cover
# Atomic coverage counters are very slow under the race detector. The race suite covers the controllers' unit tests.
[ -n "${FELIX_SOAK:-}" ] || export RACE=${RACE:-0}
FELIX_DEFERRED_TESTS='' hack/test.sh -tags controllers -count=1 -parallel 6 -timeout "${TIMEOUT:-25m}" -coverpkg=./controllers/... -coverprofile="$profile" \
	-short "$@" ./test/controllers/... ./controllers/...

# Every package's tests report coverage for all packages, and a block is covered if any of them ran it. The fake brokers
# are excluded.
awk -v floor="${FLOOR:-80}" '
	NR > 1 && !/fleettest\// {
		statements[$1] = $2
		if ($3 > 0) reached[$1] = 1
	}
	END {
		for (block in statements) {
			file = block
			sub(/:.*/, "", file)
			sub(/\/[^\/]*$/, "", file)
			total += statements[block]; here[file] += statements[block]
			if (block in reached) { hit += statements[block]; hits[file] += statements[block] }
		}
		if (total == 0) { print "no coverage was measured" > "/dev/stderr"; exit 1 }
		for (file in here) printf "%6.1f %%  %s\n", 100 * hits[file] / here[file], file | "sort -k 3"
		close("sort -k 3")
		share = 100 * hit / total
		printf "controllers: %.1f %% of %d statements are reached by tests (at least %d)\n", share, total, floor
		exit share < floor
	}' "$profile"
