#!/usr/bin/env bash
# Packs the broker, the operator and the tests' load client into one image, without a container engine.
#
#   hack/k8s/image.sh NAME:TAG OUT.tar [MARK]
#
# MARK produces a distinct image with the same programs, for rolling updates. BIN is their directory (default: bin).
set -euo pipefail
cd "$(dirname "$0")/../.."
. hack/env.sh
name=${1:?usage: hack/k8s/image.sh NAME:TAG OUT.tar [MARK]}
out=${2:?usage: hack/k8s/image.sh NAME:TAG OUT.tar [MARK]}
bin=${BIN:-bin}
[ -x "$bin/felix" ] && [ -x "$bin/felix-operator" ] || { echo "hack/k8s/image.sh: make build first" >&2; exit 1; }

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-image.XXXXXX")
trap 'rm -rf "$work"' EXIT
go build -buildvcs=false -ldflags '-s -w' -o "$work/loadclient" ./test/e2e/loadclient
# imagetar is in the hack/k8s module, but imports none of its dependencies.
go build -C hack/k8s -buildvcs=false -o "$work/imagetar" ./cmd/imagetar
printf '%s\n' "${3:-}" >"$work/mark"
"$work/imagetar" -name "$name" -out "$out" -user 65532 -dir /data \
	"$bin/felix" "$bin/felix-operator" "$work/loadclient" "$work/mark"
