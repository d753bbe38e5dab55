#!/usr/bin/env bash
# Type-checks the JavaScript client, and builds its modules and declarations. They are committed, so that building Felix
# needs only Go. With --check, fails if they are out of date. Run it with `make js`, which puts tsc and esbuild on PATH.
set -euo pipefail
cd "$(dirname "$0")"
# npm and go:embed both ignore files outside their directory and symbolic links, so each has a copy of the module.
embedded=../../broker/internal/protocol/httpapi/felix.js
# Each further entry point @felix/client/NAME is built from src/NAME.ts to NAME.js, and is listed in package.json. It
# imports the client as "@felix/client", so that an application has one copy of each class.
entries=(react server)
packages=../../test/interop/browser/node_modules

# GNU tsort fails on a cycle, and names its modules. Type imports count too.
grep -o 'from "\./[a-z]*' src/*.ts | sed 's|^src/||; s|\.ts:from "\./| |' | tsort >/dev/null

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-js.XXXXXX")
trap 'rm -rf "$work"' EXIT
tsc --outDir "$work/types"
options=(--bundle --minify --keep-names --line-limit=200 --format=esm --target=es2022 --log-level=warning)
banner='// Code generated from client/js by "make js". DO NOT EDIT.'
esbuild src/index.ts "${options[@]}" --outfile="$work/felix.js" --banner:js="$banner"
for entry in "${entries[@]}"; do
	notice=
	if grep -q 'from "jose"' "src/$entry.ts"; then
		notice=$'\n/*! This module includes the library jose.\n\n'$(cat "$packages/jose/LICENSE.md")$'\n*/'
	fi
	NODE_PATH=$packages esbuild "src/$entry.ts" "${options[@]}" --external:@felix/client --external:react \
		--outfile="$work/$entry.js" --banner:js="$banner$notice"
done

if [ "${1:-}" != --check ]; then
	rm -rf types
	cp -R "$work"/* .
	cp felix.js "$embedded"
	exit
fi
status=0
for built in "$work"/*; do
	diff -ru "${built##*/}" "$built" || status=1
done
diff -u "$embedded" felix.js || status=1
if [ $status != 0 ]; then
	echo "the JavaScript client's build is out of date; run 'make js' and commit the result" >&2
	exit 1
fi
