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
# The generators for Kubernetes are a module of their own: what they require would move what the linters require. So is
# helm, whose build takes minutes: a new pin of a generator does not build it again.
for module in tools kubetools charttools; do
	package=$(sed -n -E "s#^(tool)?[[:space:]]+([^ ]+/${name}(/v[0-9]+)?)\$#\2#p" "$module/go.mod")
	[ -z "$package" ] || break
done
[ -n "$package" ] || { echo "hack/tool.sh: none of hack/tools, hack/kubetools and hack/charttools has a tool named $name" >&2; exit 1; }
cd "$module"

pins=$(cat go.mod go.sum | sha256sum | cut -c 1-16)
dir=${FELIX_TOOLS_DIR:-$cache/tools}/$pins-$(go env GOVERSION)
binary=$dir/$name

if [ ! -x "$binary" ]; then
	mkdir -p "$dir"
	(
		# Two makes at once build a tool once: the second waits here and finds it done.
		if command -v flock >/dev/null; then flock 9; fi
		if [ ! -x "$binary" ]; then
			echo "building $name (once for these pins; golangci-lint and helm take some minutes)" >&2
			# Built beside its place and moved there, so that a build that was interrupted leaves nothing
			# that looks like a tool.
			GOGC=${GOGC:-400} go build -buildvcs=false -ldflags '-s -w' -o "$binary.$$" "$package" >&2
			mv "$binary.$$" "$binary"
		fi
	) 9>"$dir/.lock"
fi
echo "$binary"
