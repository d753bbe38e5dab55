#!/usr/bin/env bash
# Installs pinned conda-forge packages once and prints the directory of their programs. Exits 1 if the caller must build
# from source instead: micromamba is missing, the installation failed, or FELIX_FROM_SOURCE is set. SeaweedFS, Node.js
# and PostgreSQL have no source build, so they ignore that variable.
#
#   hack/prebuilt.sh kubernetes|helm|kustomize|seaweedfs|nodejs|postgres-oldest [DIR]
#
# DIR replaces the cache as the parent directory of the installation.
set -euo pipefail
. "$(dirname "$0")/env.sh"

case ${1:?usage: hack/prebuilt.sh NAME} in
kubernetes) packages=(kubernetes-{server,node,client}"=1.34.3") ;;
helm) packages=(kubernetes-helm=4.2.0) ;;
kustomize) packages=(kustomize=5.8.1) ;;
seaweedfs) packages=(seaweedfs=4.18) ;;
nodejs) packages=(nodejs=22.22.3) ;;
postgres-oldest) packages=(postgresql=14.23) ;;
*) exit 1 ;;
esac
[[ -z ${FELIX_FROM_SOURCE:-} || $1 == seaweedfs || $1 == nodejs || $1 == postgres-oldest ]] && command -v micromamba >/dev/null || exit 1

prefix=${2:-$cache/prebuilt}/$1-${packages[0]#*=}
mkdir -p "$cache/prebuilt"
exec 9>"$cache/prebuilt/.lock"
if command -v flock >/dev/null; then flock 9; fi
if [ ! -e "$prefix/.complete" ]; then
	echo "installing ${packages[*]} from conda-forge" >&2
	rm -rf "$prefix"
	if ! micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "${packages[@]}" >&2; then
		echo "could not install $1 from conda-forge" >&2
		exit 1
	fi
	touch "$prefix/.complete"
fi
echo "$prefix/bin"
