#!/usr/bin/env bash
# Writes the npm package of the JavaScript client to standard output. It packs the committed build, so it needs no Node.js.
#
#   client/js/pack.sh [SEMANTIC-VERSION] >felix-client.tgz
set -euo pipefail
cd "$(dirname "$0")/../.."
version=${1:-$(hack/version.sh)}

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-pack.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir "$work/package"
cp -R broker/internal/protocol/httpapi/felix.js client/js/types LICENSE "$work/package"
sed "s/\"version\": \".*\"/\"version\": \"$version\"/" client/js/package.json >"$work/package/package.json"

owner=(--uid 0 --gid 0)
if [[ $(tar --version) == *GNU* ]]; then owner=(--owner 0 --group 0); fi
COPYFILE_DISABLE=1 tar "${owner[@]}" -cf - -C "$work" package | gzip -n
