#!/usr/bin/env bash
# Runs a script of test/interop/browser/package.json, after installing the locked packages if they have changed. Without
# arguments, it only installs them.
set -euo pipefail
cd "$(dirname "$0")/.."

hack/need.sh nodejs
cd test/interop/browser
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --engine-strict --ignore-scripts --no-audit --no-fund
	echo 'module node_modules' >node_modules/go.mod # hides the Go files of npm packages from ./...
	cp package-lock.json node_modules/.installed
fi
[ $# -eq 0 ] || exec npm run --silent "$@"
