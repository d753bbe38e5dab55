#!/usr/bin/env bash
# Builds the release files listed in docs/start/install.md.
#
#   VERSION       version stamped into the binaries and file names (default: the release's number)
#   IMAGE         image of the chart and the install manifest, NAME:TAG or NAME@DIGEST (default: felix:VERSION)
#   PLATFORMS     space-separated OS/ARCH pairs (default: Linux and macOS on amd64 and arm64, Windows on amd64)
#   DIST          output directory (default: dist)
#   DOWNLOAD_URL  where the files will be published, for the krew manifest (default: the output directory)
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
	echo "hack/dist.sh: $*" >&2
	exit 2
}

sha256() {
	if command -v sha256sum >/dev/null; then sha256sum "$@"; else shasum -a 256 "$@"; fi
}

version=${VERSION:-$(hack/version.sh)}
image=${IMAGE:-felix:$version}
platforms=${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64}

[[ $version =~ ^[A-Za-z0-9][A-Za-z0-9._-]*$ ]] || fail "VERSION '$version' may contain only letters, digits, '.', '_' and '-'"
for platform in $platforms; do
	[[ $platform =~ ^(linux|darwin|windows)/[a-z0-9]+$ ]] || fail "PLATFORMS entry '$platform' must be linux/ARCH, darwin/ARCH or windows/ARCH"
done

tag='' digest=''
if [[ $image =~ ^([A-Za-z0-9._:/-]+)@(sha256:[0-9a-f]{64})$ ]]; then
	repository=${BASH_REMATCH[1]} digest=${BASH_REMATCH[2]}
elif [[ $image =~ ^([A-Za-z0-9._:/-]+):([A-Za-z0-9._-]+)$ ]]; then
	repository=${BASH_REMATCH[1]} tag=${BASH_REMATCH[2]}
else
	fail "IMAGE '$image' must be NAME:TAG or NAME@sha256:DIGEST"
fi

# Helm and krew require a semantic version. Anything else, such as a commit id, becomes a pre-release of this release.
if [[ $version =~ ^v?[0-9]+\.[0-9]+\.[0-9]+(-[A-Za-z0-9.-]+)?$ ]]; then
	semver=${version#v}
else
	semver=$(hack/version.sh)-dev-${version//[._]/-}
fi

hack/need.sh nodejs >&2 # npm packs the JavaScript client

mkdir -p "${DIST:-dist}"
dist=$(cd "${DIST:-dist}" && pwd)
url=${DOWNLOAD_URL:-file://$dist}

# Files are staged, so that a failed run leaves no partial release and the checksums cover only this run.
work=$(mktemp -d "${TMPDIR:-/tmp}/felix-dist.XXXXXX")
trap 'rm -rf "$work"' EXIT
out=$work/out
mkdir "$out"

archive_name() { # PROGRAM PLATFORM
	echo "$1_${version}_${2%/*}_${2#*/}.tar.gz"
}

binary_name() { # PROGRAM PLATFORM
	if [[ $2 == windows/* ]]; then echo "$1.exe"; else echo "$1"; fi
}

build_archives() { # PLATFORM
	local dir=$work/$1 program owner=(--uid 0 --gid 0)
	if [[ $(tar --version) == *GNU* ]]; then owner=(--owner 0 --group 0); fi
	echo "building $1" >&2
	mkdir -p "$dir"
	CGO_ENABLED=0 GOOS=${1%/*} GOARCH=${1#*/} go build -buildvcs=false -trimpath \
		-ldflags "-s -w -X main.version=$version" -o "$dir/" ./cmd/felix ./cmd/kubectl-felix
	cp LICENSE "$dir"
	for program in felix kubectl-felix; do
		tar "${owner[@]}" -czf "$out/$(archive_name "$program" "$1")" -C "$dir" "$(binary_name "$program" "$1")" LICENSE
	done
}

package_chart() {
	local helm
	helm=$(hack/tool.sh helm)
	cp -R charts/felix "$work/chart"
	sed -e "/^image:/,/^[a-z]/{
		s|^  repository:.*|  repository: \"$repository\"|
		s|^  tag:.*|  tag: \"$tag\"|
		s|^  digest:.*|  digest: \"$digest\"|
	}" charts/felix/values.yaml >"$work/chart/values.yaml"
	"$helm" package "$work/chart" --version "$semver" --app-version "$version" --destination "$out" >/dev/null
}

install_manifest() {
	local kustomize
	kustomize=$(hack/tool.sh kustomize)
	cp -R config "$work/config"
	(cd "$work/config/manager" && "$kustomize" edit set image "felix=$image")
	"$kustomize" build "$work/config/default"
}

krew_manifest() {
	local platform archive sum
	cat <<EOF
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: felix
spec:
  version: v$semver
  shortDescription: Manage Felix brokers and streams
  description: |
    Inspect, restart, drain and recover Felix broker clusters, and publish
    and subscribe to their streams.
  platforms:
EOF
	for platform in $platforms; do
		archive=$(archive_name kubectl-felix "$platform")
		sum=$(sha256 <"$out/$archive")
		cat <<EOF
    - selector:
        matchLabels: {os: "${platform%/*}", arch: "${platform#*/}"}
      uri: "${url%/}/$archive"
      sha256: "${sum%% *}"
      bin: $(binary_name kubectl-felix "$platform")
EOF
	done
}

package_chart
client/js/pack.sh "$semver" >"$out/felix-client-$semver.tgz"
client/python/pack.sh "$out" "$semver"
install_manifest >"$out/install.yaml"
for platform in $platforms; do
	build_archives "$platform"
done
krew_manifest >"$out/krew-felix.yaml"
(cd "$out" && sha256 -- *) >"$work/checksums.txt"

for file in "$out"/* "$work/checksums.txt"; do
	mv "$file" "$dist/"
	echo "$dist/${file##*/}"
done
