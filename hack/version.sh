#!/usr/bin/env bash
# Prints the number of this release. With --write, copies it to the chart and the JavaScript and Python packages
# instead, as `make generate` does.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(tr -d '[:space:]' <internal/base/buildinfo/VERSION)

edit() { # FILE SED-SCRIPT
	local text
	text=$(sed "$2" "$1")
	printf '%s\n' "$text" >"$1"
}

if [ "${1:-}" = --write ]; then
	edit charts/felix/Chart.yaml "s/^version: .*/version: $version/; s/^appVersion: .*/appVersion: \"$version\"/"
	edit client/js/package.json "s/\"version\": \".*\"/\"version\": \"$version\"/"
	edit client/python/pyproject.toml "s/^version = .*/version = \"$version\"/"
else
	echo "$version"
fi
