#!/usr/bin/env bash
# Type-checks the JavaScript client, and builds its module and declarations. Both are committed, so that building Felix
# needs only Go. With --check, fails if they are out of date. Run it with `make js`, which puts tsc and esbuild on PATH.
set -euo pipefail
cd "$(dirname "$0")"
# npm and go:embed both ignore files outside their directory and symbolic links, so each has a copy of the module.
embedded=../../broker/internal/protocol/httpapi/felix.js

# GNU tsort fails on a cycle, and names its modules. Type imports count too.
grep -o 'from "\./[a-z]*' src/*.ts | sed 's|^src/||; s|\.ts:from "\./| |' | tsort >/dev/null

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-js.XXXXXX")
trap 'rm -rf "$work"' EXIT
tsc --outDir "$work/types"
esbuild src/index.ts --bundle --minify --keep-names --line-limit=200 --format=esm --target=es2022 --log-level=warning --outfile="$work/felix.js" \
	--banner:js='// Code generated from client/js by "make js". DO NOT EDIT.'

if [ "${1:-}" != --check ]; then
	rm -rf types
	cp -R "$work/types" types
	cp "$work/felix.js" felix.js
	cp felix.js "$embedded"
elif ! diff -ru types "$work/types" || ! diff -u felix.js "$work/felix.js" || ! diff -u "$embedded" felix.js; then
	echo "the JavaScript client's build is out of date; run 'make js' and commit the result" >&2
	exit 1
fi
