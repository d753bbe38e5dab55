#!/usr/bin/env bash
# Prints the path of a pinned tool. It comes from conda-forge if hack/prebuilt.sh has it. Otherwise it is built from the
# module in hack/tools, hack/kubetools or hack/charttools, into a cache directory named after the pins and the Go version.
#
#   hack/tool.sh golangci-lint
set -euo pipefail
cd "$(dirname "$0")"
. ./env.sh

name=${1:?usage: hack/tool.sh NAME}
if prebuilt=$(./prebuilt.sh "$name"); then
	echo "$prebuilt/$name"
	exit 0
fi
# The Kubernetes generators have their own module, because their dependencies conflict with the linters'. So does helm,
# whose build takes minutes, so that updating a generator does not rebuild it.
for module in tools kubetools charttools; do
	package=$(sed -n -E "s#^(tool)?[[:space:]]+([^ ]+/${name}(/v[0-9]+)?)\$#\2#p" "$module/go.mod")
	[ -z "$package" ] || break
done
[ -n "$package" ] || { echo "hack/tool.sh: none of hack/tools, hack/kubetools and hack/charttools has a tool named $name" >&2; exit 1; }
cd "$module"

pins=$(cat go.mod go.sum | git hash-object --stdin | cut -c 1-16)
dir=${FELIX_TOOLS_DIR:-$cache/tools}/$pins-$(go env GOVERSION)
binary=$dir/$name

if [ ! -x "$binary" ]; then
	mkdir -p "$dir"
	(
		# The lock lets concurrent makes share one build.
		if command -v flock >/dev/null; then flock 9; fi
		if [ ! -x "$binary" ]; then
			echo "building $name (once for these pins; golangci-lint and helm take some minutes)" >&2
			# Build under a temporary name and rename, so that an interrupted build leaves no partial binary.
			GOGC=${GOGC:-400} go build -buildvcs=false -ldflags '-s -w' -o "$binary.$$" "$package" >&2
			mv "$binary.$$" "$binary"
		fi
	) 9>"$dir/.lock"
fi
echo "$binary"
