#!/usr/bin/env bash
# Packs the broker, the operator and the tests' load client into one image, without a container engine.
#
#   hack/k8s/image.sh NAME:TAG OUT.tar [MARK]
#
# MARK produces a distinct image with the same programs, for rolling updates. BIN is their directory (default: bin),
# and IMAGE_ARCH their architecture (default: the host's).
set -euo pipefail
cd "$(dirname "$0")/../.."
. hack/env.sh
name=${1:?usage: hack/k8s/image.sh NAME:TAG OUT.tar [MARK]}
out=${2:?usage: hack/k8s/image.sh NAME:TAG OUT.tar [MARK]}
bin=${BIN:-bin}
[ -x "$bin/felix" ] && [ -x "$bin/felix-operator" ] || { echo "hack/k8s/image.sh: make build first" >&2; exit 1; }

work=$(mktemp -d "${TMPDIR:-/tmp}/felix-image.XXXXXX")
trap 'rm -rf "$work"' EXIT
GOOS=linux GOARCH=${IMAGE_ARCH:-} go build -buildvcs=false -ldflags '-s -w' -o "$work/loadclient" ./test/kube/e2e/loadclient
cp "$bin/felix" "$bin/felix-operator" "$work/"
printf '%s\n' "${3:-}" >"$work/mark"
[[ $out == /* ]] || out=$PWD/$out
go run -C hack/image . -name "$name" -out "$out" "$work"
