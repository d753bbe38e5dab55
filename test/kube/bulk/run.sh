#!/usr/bin/env bash
# suite: operator-bulk soak 30 The operator's traffic and fairness while 2,000 FelixStreams change (STREAMS=2000)
set -euo pipefail
: "${SUITE:?run this with make suite}"

KUBEBUILDER_ASSETS=$(hack/k8s/build.sh control)
export KUBEBUILDER_ASSETS
go test -tags controllers -run '^$' -bench . -benchtime 1x -timeout 29m ./test/kube/bulk "$@" -args -streams "${STREAMS:-2000}"
