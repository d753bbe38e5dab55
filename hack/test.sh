#!/usr/bin/env bash
# Runs go test through gotestsum, which ends with a count of the tests. Arguments are passed to go test.
#
#   hack/test.sh ./broker/...           like `make test`, for some packages
#   RACE=0 hack/test.sh -short ./...    without the race detector
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/env.sh

flags=(-vet=off) # `make verify` runs every vet check
if [ "${RACE:-1}" = 1 ]; then
	if hack/need.sh cc; then
		flags+=(-race)
		# By default every race-enabled process sleeps for a second before it exits. The race runtime also clears the shadow
		# memory of allocations above a size threshold with mmap, whose page faults cost more than memset.
		export CGO_ENABLED=1 GORACE=${GORACE:-atexit_sleep_ms=0 clear_shadow_mmap_threshold=$((64 << 20))}
	else
		echo "WARNING: no C compiler, so the tests run WITHOUT the race detector" >&2
	fi
fi
# Go cannot quote an apostrophe in this flag.
[[ $PWD$cache == *"'"* ]] || flags+=(-toolexec "'$PWD/hack/linkcache.sh' '$cache/tests/cgo$CGO_ENABLED'")
gotestsum=$(hack/tool.sh gotestsum)
# Only the summary shows why a package failed outside its tests, such as a goroutine leak found by TestMain.
exec "$gotestsum" --format "${TEST_FORMAT:-pkgname-and-test-fails}" --format-hide-empty-pkg --hide-summary=skipped -- "${flags[@]}" "$@"
