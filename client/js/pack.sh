#!/usr/bin/env bash
# Writes the npm package of the JavaScript client to standard output. It runs `npm pack` in a copy of this directory, so
# that it can set the version.
#
#   client/js/pack.sh [SEMANTIC-VERSION] >felix-client.tgz
set -euo pipefail
cd "$(dirname "$0")/../.."
version=${1:-$(hack/version.sh)}

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-pack.XXXXXX")
trap 'rm -rf "$work"' EXIT
cp -R client/js "$work/package"
sed "s/\"version\": \".*\"/\"version\": \"$version\"/" client/js/package.json >"$work/package/package.json"

cd "$work"
npm pack --offline --loglevel=error ./package >/dev/null
cat ./*.tgz
