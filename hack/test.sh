#!/usr/bin/env bash
# Runs go test through gotestsum, which ends with a count of the tests. Arguments are passed to go test.
#
#   hack/test.sh ./broker/...           some packages, with the race detector
#   RACE=0 hack/test.sh -short ./...    like `make test`
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/env.sh

flags=(-vet=off) # `make verify` runs every vet check
# Tests also wait, so it takes more packages than CPUs to keep the host busy. Many more starve the clusters on slow CPUs.
cpus=$(getconf _NPROCESSORS_ONLN)
flags+=(-p $((cpus * 2)) -parallel "$cpus") # the defaults follow GOMAXPROCS, which CI lowers
if [ "${RACE:-1}" = 1 ]; then
	if hack/need.sh cc; then
		# The timers of a synctest bubble share one context of the race detector, which crashes if two threads use it at
		# once (golang/go#78156). One thread prevents that. The detector still finds races, because it checks for
		# synchronization and not for overlap in time.
		flags+=(-race -cpu 1)
		# By default every race-enabled process sleeps for a second before it exits. The race runtime also clears the shadow
		# memory of allocations above a size threshold with mmap, whose page faults cost more than memset.
		export CGO_ENABLED=1 GORACE=${GORACE:-atexit_sleep_ms=0 clear_shadow_mmap_threshold=$((64 << 20))}
	else
		echo "WARNING: no C compiler, so the tests run WITHOUT the race detector" >&2
	fi
fi
# Go cannot quote an apostrophe in this flag.
[[ $PWD$cache == *"'"* ]] || flags+=(-toolexec "'$PWD/hack/linkcache.sh' '$cache/tests/cgo$CGO_ENABLED'")
[[ -z ${FELIX_PACKAGE_TIMES:-} || $PWD == *"'"* ]] || flags+=(-exec "'$PWD/hack/cputime.sh' '$FELIX_PACKAGE_TIMES'")
gotestsum=$(hack/tool.sh gotestsum)
# Only the summary shows why a package failed outside its tests, such as a goroutine leak found by TestMain.
exec "$gotestsum" --format "${TEST_FORMAT:-pkgname-and-test-fails}" --format-hide-empty-pkg --hide-summary=skipped -- "${flags[@]}" "$@"
