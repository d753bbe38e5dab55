#!/usr/bin/env bash
# An application selects the versions of the client's dependencies, and they can be newer than those in go.mod. This suite
# upgrades them in a temporary copy of go.mod, as `go get -u` does in an application.
#
# suite: newest soak 20 The Go client with the newest versions of its dependencies
set -euo pipefail
: "${SUITE:?run this with make suite}"

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-newest.XXXXXX")
trap 'rm -rf "$work"' EXIT
cp go.mod go.sum "$work/"
modfile=-modfile=$work/go.mod

# Without -t, the broker that the tests start keeps the pinned versions of the modules that only it uses.
go get "$modfile" -u ./client ./client/otelfelix
# The go command selects its toolchain by the real go.mod, but the upgrades may require a newer one.
required=go$(sed -n 's/^go //p' "$work/go.mod")
installed=$(go env GOVERSION)
[ "$(printf '%s\n' "$required" "$installed" | sort -V | tail -n 1)" = "$installed" ] || export GOTOOLCHAIN=$required
go mod tidy "$modfile"
echo "versions that differ from go.mod:"
grep -v -x -F -f go.mod "$work/go.mod" || echo "none"

export RACE=0 GOGC=${GOGC:-400}
hack/test.sh "$modfile" -count=1 -timeout 15m ./client/... ./felixtest/... ./internal/transport/... ./broker/udp "$@"
