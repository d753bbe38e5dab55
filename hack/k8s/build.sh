#!/usr/bin/env bash
# Assembles a Kubernetes for tests and prints the directory of its programs.
#
#   hack/k8s/build.sh control    etcd, kube-apiserver and kubectl, for the controller and chart tests
#   hack/k8s/build.sh cluster    also the other components and the images of the system pods
#
# Kubernetes comes from conda-forge where micromamba exists. Otherwise, or with FELIX_FROM_SOURCE=1, the version in go.mod
# is compiled, which takes half an hour on two cores and 4 GB of build cache. etcd is always compiled: conda-forge's is
# too old. The directory is named after a hash of its inputs, so a changed version never reuses an old program.
set -euo pipefail
cd "$(dirname "$0")"
. ../env.sh
what=${1:-}
case $what in control | cluster) ;; *)
	sed -n '2,5p' build.sh | cut -c 3- >&2
	exit 2
	;;
esac

# Without these flags the API server reports version v0.0.0, which clients treat as outdated.
version=$(sed -n -E 's#^[[:space:]]k8s.io/kubernetes (v[0-9.]+)$#\1#p' go.mod)
IFS=. read -r major minor _ <<<"${version#v}"
flags="-s -w"
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
	flags+=" -X $package.gitVersion=$version -X $package.gitMajor=$major -X $package.gitMinor=$minor -X $package.gitTreeState=clean"
done

prebuilt=$(../prebuilt.sh kubernetes) || prebuilt=
stamp=$({ echo "$prebuilt"; go env GOVERSION; cat go.mod go.sum tools.go build.sh; find cmd ../image -type f ! -name '*_test.go' | LC_ALL=C sort | xargs cat; } | git hash-object --stdin | cut -c 1-16)
home=${FELIX_K8S_DIR:-$cache/k8s}
bin=$home/$stamp

# At the default GOGC the compiler spends a seventh of its time collecting garbage.
export GOGC=${GOGC:-400}
build() { # OUTPUT PACKAGE...
	local out=$1
	shift
	echo "building $* (once for this version)" >&2
	go build -buildvcs=false -o "$out" -ldflags "$flags" "$@" >&2
}

kubernetes() { # PROGRAM...
	if [ -n "$prebuilt" ]; then
		ln -sf "${@/#/$prebuilt/}" "$bin/"
	else
		build "$bin/" "${@/#/k8s.io/kubernetes/cmd/}"
	fi
}

# A marker file records each completed part, so that an interrupted build resumes.
control() {
	[ ! -e "$bin/.control" ] || return 0
	build "$bin/etcd" go.etcd.io/etcd/server/v3
	kubernetes kube-apiserver kubectl
	touch "$bin/.control"
}

cluster() {
	control
	[ ! -e "$bin/.cluster" ] || return 0
	kubernetes kube-controller-manager kube-scheduler kubelet kube-proxy
	build "$bin/" ./cmd/...
	(cd ../image && build "$bin/" . ./registry)
	for program in pause coredns; do
		mkdir -p "$bin/images/$program"
		mv "$bin/$program" "$bin/images/$program/"
		"$bin/image" -name "felix.local/$program:1" -entrypoint "$program" -out "$bin/images/$program.tar" "$bin/images/$program"
	done
	touch "$bin/.cluster"
}

mkdir -p "$bin"
exec 9>"$bin/.lock"
flock 9 # concurrent makes share one build
"$what"
touch "$bin"
# Delete builds that have not been used for two weeks.
find "$home" -mindepth 1 -maxdepth 1 -type d -mtime +14 ! -path "$bin" -exec rm -rf {} +
echo "$bin"
