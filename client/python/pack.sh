#!/usr/bin/env bash
# Builds the wheel of the Python client. It works in a copy of this directory, so that it can set the version.
#
#   client/python/pack.sh DIRECTORY [SEMANTIC-VERSION]
set -euo pipefail
out=$(cd "${1:?usage: client/python/pack.sh DIRECTORY [SEMANTIC-VERSION]}" && pwd)
cd "$(dirname "$0")/../.."
version=${2:-$(hack/version.sh)}
# Python has no free-form pre-releases, so 1.2.3-rc-1 becomes 1.2.3.dev0+rc.1.
if [[ $version == *-* ]]; then
	version=${version%%-*}.dev0+$(tr -s '.-' '..' <<<"${version#*-}" | sed 's/^\.//; s/\.$//')
fi

venv=$(hack/venv.sh client/python/build-requirements.txt)
work=$(mktemp -d "${TMPDIR:-/tmp}/felix-pack.XXXXXX")
trap 'rm -rf "$work"' EXIT
cp -R client/python/{src,LICENSE} "$work"
sed "s/^version = .*/version = \"$version\"/" client/python/pyproject.toml >"$work/pyproject.toml"
"$venv/bin/python" -m flit_core.wheel --outdir "$out" "$work" >/dev/null
