#!/usr/bin/env bash
# suite: compat last 40 APIs, stored data and cluster upgrades of the released commits
# suite: clients-upgrade soak 30 The Python and Rust clients against mixed-version clusters
set -euo pipefail
: "${SUITE:?run this with make suite}"

make bin/felix
hack/need.sh postgres
export RACE=0 GOGC=${GOGC:-400} # as in `make test`
case $SUITE in
compat) hack/test.sh -tags compat -count=1 -parallel 6 -timeout 35m ./test/release/compat/... "$@" ;;
clients-upgrade) hack/test.sh -tags compat,conformance -count=1 -timeout 28m -run PublishedClients ./test/release/compat "$@" ;;
esac
