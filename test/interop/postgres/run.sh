#!/usr/bin/env bash
# suite: postgres waits 25 PostgreSQL streams against a real server
# suite: postgres-oldest soak 25 The postgres suite against the oldest supported version of PostgreSQL
set -euo pipefail
: "${SUITE:?run this with make suite}"

export GOGC=${GOGC:-400} # as in `make test`
hack/need.sh postgres
hack/need.sh pgbouncer

# pgx does not test the oldest version that Felix supports. The server cannot run as root and its installation cannot be
# moved, so it is installed outside root's cache, from micromamba's cached packages.
if [ -z "${FELIX_OLDEST_POSTGRES_BIN:-}" ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	chmod 755 "$dir"
	if bin=$(hack/prebuilt.sh postgres-oldest "$dir"); then export FELIX_OLDEST_POSTGRES_BIN=$bin; fi
fi
if [ "$SUITE" = postgres-oldest ]; then
	export FELIX_POSTGRES_BIN=${FELIX_OLDEST_POSTGRES_BIN:?install micromamba, or set it to the programs of PostgreSQL 14}
	export SUITE=postgres
elif [ -n "${FELIX_SOAK:-}" ]; then
	: "${RACE:=1}"
fi
RACE=${RACE:-0} hack/test.sh -count=1 -timeout 20m ./test/interop/postgres "$@"
