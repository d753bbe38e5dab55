#!/usr/bin/env bash
# Runs the end-to-end tests on a temporary cluster, which is deleted even if they fail. Arguments are passed to the test
# binary:
#
#   hack/k8s/e2e.sh                              all tests
#   E2E_SHORT=1 hack/k8s/e2e.sh                  only the tests that CI runs
#   hack/k8s/e2e.sh -test.run TestLeaderPodDeleted
#   E2E_KEEP=1 hack/k8s/e2e.sh ...               keep the cluster for inspection or another run
#
# To run the tests on another cluster, see test/kube/e2e/README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
. hack/env.sh
export FELIX_CLUSTER=${FELIX_CLUSTER:-felix-e2e}
cluster=$PWD/hack/k8s/cluster.sh # absolute, because cleanup may run in another directory
work=$(mktemp -d "${TMPDIR:-/tmp}/felix-e2e-work.XXXXXX")

finish() {
	local status=$?
	trap - EXIT INT TERM HUP
	# Stop the test binary first, so that it does not report failures caused by the teardown.
	[ -z "${tests:-}" ] || kill "$tests" 2>/dev/null || true
	rm -rf "$work"
	[ -n "${E2E_KEEP:-}" ] || "$cluster" down || status=1
	exit "$status"
}
trap finish EXIT
trap 'exit 143' INT TERM HUP

make build
# Tag the image with a hash of the binaries, so that a kept cluster runs the new build.
image=felix.local/felix:$(cat bin/felix bin/felix-operator | sha256sum | cut -c 1-12)
hack/k8s/image.sh "$image" "$work/felix.tar"
hack/k8s/image.sh "$image-next" "$work/felix-next.tar" next

# The upgrade test goes from the last release to a test build of the working tree. A short run omits it.
if [ -z "${E2E_SHORT:-}" ]; then
	released=$(grep -o -E '[0-9a-f]{40}' test/release/release/list.go | tail -n 1)
	mkdir "$work/released" "$work/test-build"
	git archive "$released" | tar -x -C "$work/released"
	go build -C "$work/released" -buildvcs=false -ldflags '-s -w -X main.version=released' -o bin/ ./cmd/felix ./cmd/felix-operator
	go build -buildvcs=false -ldflags '-s -w -X main.version=next+test-capability' -o "$work/test-build/" ./cmd/felix
	cp bin/felix-operator "$work/test-build/"
	export E2E_CHART_RELEASED=$work/released/charts/felix E2E_IMAGE_RELEASED=felix.local/felix:released-${released:0:12} E2E_IMAGE_TEST_BUILD=$image-test-build
	BIN=$work/released/bin hack/k8s/image.sh "$E2E_IMAGE_RELEASED" "$work/felix-released.tar"
	BIN=$work/test-build hack/k8s/image.sh "$E2E_IMAGE_TEST_BUILD" "$work/felix-test-build.tar"
fi
go test -c -vet=off -ldflags '-s -w' -tags e2e -o "$work/e2e.test" ./test/kube/e2e

# Remove the cluster of an earlier run that was killed before it could clean up.
[ -n "${E2E_KEEP:-}" ] || "$cluster" down
begin=$SECONDS
"$cluster" up
"$cluster" load "$work"/felix*.tar
echo "cluster up after $((SECONDS - begin)) s"

export E2E_IMAGE=$image E2E_IMAGE_NEXT=$image-next E2E_REGISTRY=localhost:5050
# The quick start would otherwise also compile for the other architecture.
PLATFORMS=linux/$(go env GOHOSTARCH)
export PLATFORMS
E2E_HELM=$(hack/tool.sh helm)
hack/need.sh postgres
E2E_POSTGRES=$(compgen -G '/usr/lib/postgresql/*/bin' | sort -V | tail -1) # the nodes share the host's directories
if seaweedfs=$(hack/prebuilt.sh seaweedfs); then export E2E_SEAWEEDFS=$seaweedfs/weed; fi
export E2E_POSTGRES E2E_HELM E2E_PLUGIN=$PWD/bin/kubectl-felix E2E_POWER=$cluster E2E_ARTIFACTS=${E2E_ARTIFACTS:-$PWD/dist/e2e}
cd test/kube/e2e
"$cluster" run "$work/e2e.test" -test.v -test.parallel 2 -test.timeout "${E2E_TIMEOUT:-60m}" "$@" &
tests=$!
wait "$tests"
