#!/usr/bin/env bash
# Runs the published Python client against a standalone broker and a three-broker cluster: `make conformance`.
#
#   test/interop/conformance/run.sh [-k PATTERN] [--on broker|cluster] [--jobs N]
#   test/interop/conformance/run.sh --install    only installs the client, and prints the path of its interpreter
#
# README.md lists the environment variables. The last line of output is 'N passed, N failed'.
# Exit status: 0 passed, 1 a case or the build failed, 2 usage error, 3 the client could not be installed,
# 4 Python cannot create a virtual environment.
#
# suite: conformance waits 20 The published Python client, against a broker and a cluster
# suite: clients soak 20 The conformance suite with the newest Python client
# suite: felixctl soak 30 The published felixctl
# suite: rust soak 30 The published Rust client
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
python=${PYTHON:-python3}

case ${SUITE:-} in
clients) export FELIX_CLIENTS=latest ;;
felixctl | rust) make bin/felix && exec env -u SUITE "$here/$SUITE.sh" "$@" ;;
esac

say() { echo "conformance: $*" >&2; }

"$root/hack/need.sh" python || { say "NOT RUN: python3 with venv is needed"; exit 4; }

clients=${FELIX_CLIENTS:-pinned}
case $clients in
pinned | latest) ;;
*) say "FELIX_CLIENTS must be pinned or latest, not '$clients'"; exit 2 ;;
esac

# Each combination of interpreter and requirements has its own environment.
cache=${FELIX_CONFORMANCE_CACHE:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/felix/conformance}
key=$("$python" -c 'import hashlib, sys, sysconfig
what = sys.version + sysconfig.get_platform() + open(sys.argv[1]).read()
print(hashlib.sha256(what.encode()).hexdigest()[:16])' "$here/requirements.txt") || { say "NOT RUN: $python does not run"; exit 4; }
venv=$cache/$key-$clients
mkdir -p "$cache"

install() {
	local pip=("$venv/bin/python" -m pip install --quiet --disable-pip-version-check --no-input)
	if [ "$clients" = latest ]; then
		sed 's/==/>=/' "$here/requirements.txt" >"$venv/latest.txt"
		"${pip[@]}" --upgrade --requirement "$venv/latest.txt" >&2
	else
		"${pip[@]}" --no-deps --requirement "$here/requirements.txt" >&2
	fi
}

prepare() {
	if "$venv/bin/python" -c 'import felix' 2>/dev/null; then
		[ "$clients" = pinned ] || install || { say "NOT RUN: could not upgrade felix-client"; return 3; }
		return 0
	fi
	say "creating a virtual environment in $venv"
	rm -rf "$venv"
	"$python" -m venv "$venv" || { rm -rf "$venv"; say "NOT RUN: $python cannot create a virtual environment"; return 4; }
	if ! install || ! "$venv/bin/python" -c 'import felix'; then
		rm -rf "$venv"
		say "NOT RUN: could not install felix-client"
		return 3
	fi
}
(
	if command -v flock >/dev/null; then flock 9; fi # concurrent runs share one environment
	prepare
) 9>"$cache/.lock" || exit

if [ "${1:-}" = --install ]; then
	echo "$venv/bin/python"
	exit
fi

cd "$root"
if [ -z "${FELIX_BIN:-}" ]; then
	make bin/felix >&2 || { say "the broker does not build"; exit 1; }
	FELIX_BIN=$root/bin/felix
fi
go build -buildvcs=false -o bin/framelog ./test/interop/conformance/framelog || { say "the frame logger does not build"; exit 1; }

export FELIX_BIN FELIX_FRAMELOG=$root/bin/framelog PYTHONDONTWRITEBYTECODE=1
exec "$venv/bin/python" -u "$here/main.py" "$@" </dev/null
