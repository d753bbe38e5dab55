#!/usr/bin/env bash
# suite: controllers waits 30 The operator against a real API server; in the soak, the unit tests' coverage (FLOOR=80)
set -euo pipefail
: "${SUITE:?run this with make suite}"

export GOGC=${GOGC:-400} # as in `make test`
KUBEBUILDER_ASSETS=$(hack/k8s/build.sh control)
export KUBEBUILDER_ASSETS
mkdir -p dist
profile=dist/controllers.cover
race=0
[ -z "${FELIX_SOAK:-}" ] || race=1
RACE=${RACE:-$race} hack/test.sh -tags controllers -count=1 -parallel 6 -timeout "${TIMEOUT:-25m}" "$@" ./test/kube/controllers/...
RACE=0 hack/test.sh -tags controllers -count=1 "$@" ./test/kube/revert ./test/kube/bulk # their brokers are too slow with the race detector

# `make test` has run the unit tests. Measuring their coverage compiles them again.
[ -n "${FELIX_SOAK:-}" ] || exit 0
# Coverage counters are very slow under the race detector, so the unit tests alone must reach the floor.
FELIX_DEFERRED_TESTS='' RACE=0 hack/test.sh -short -count=1 -coverpkg=./controllers/... -coverprofile="$profile" ./controllers/...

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
