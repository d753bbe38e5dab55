#!/usr/bin/env bash
# Builds the Linux image on any host, without a container engine.
#
#   hack/image.sh push REGISTRY/NAME:TAG    push it, and print NAME@DIGEST
#   hack/image.sh archive NAME:TAG FILE     write an archive that also contains the tests' load client
#   hack/image.sh kind CLUSTER              load it into a kind cluster, and print NAME:TAG
#
# PLATFORMS defaults to linux/amd64 and linux/arm64 for a push, and otherwise to Linux on the host's architecture.
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/env.sh

fail() {
	echo "hack/image.sh: $*" >&2
	exit 2
}

[[ ${1:-} =~ ^(push|archive|kind)$ && $# -ge 2 ]] || fail "usage: push IMAGE | archive IMAGE FILE | kind CLUSTER"
platforms=linux/$(go env GOHOSTARCH)
[ "$1" != push ] || platforms="linux/amd64 linux/arm64"
platforms=${PLATFORMS:-$platforms}
dirs=()
for platform in ${platforms//,/ }; do
	[[ $platform =~ ^linux/(amd64|arm64)$ ]] || fail "PLATFORMS entry '$platform' must be linux/amd64 or linux/arm64"
	dirs+=("$PWD/bin/image/${platform#*/}")
done
[[ $1 == push || ${#dirs[@]} -eq 1 ]] || fail "an archive contains one platform, but PLATFORMS is '$platforms'"

[ "$1" != push ] || go run -C hack/image . -name "$2" -check
for dir in "${dirs[@]}"; do
	echo "building for linux/${dir##*/}" >&2
	GOOS=linux GOARCH=${dir##*/} go build -buildvcs=false -ldflags "-s -w -X main.version=${VERSION:-dev}" -o "$dir/" ./cmd/felix ./cmd/felix-operator
done

case $1 in
push)
	echo "pushing $2" >&2
	go run -C hack/image . -name "$2" -push "${dirs[@]}"
	;;
archive) BIN=$dir IMAGE_ARCH=${dir##*/} hack/k8s/image.sh "${@:2}" ;;
kind)
	# A node cannot find a loaded image by its digest, so the tag identifies the build.
	image=felix.local/felix:build-$(cat "$dir"/* hack/image/{*.go,go.sum} | git hash-object --stdin | cut -c 1-12)
	trap 'rm -f "$dir.tar"' EXIT
	go run -C hack/image . -name "$image" -out "$dir.tar" "$dir"
	kind load image-archive "$dir.tar" --name "$2" >&2
	echo "$image"
	;;
esac
