#!/usr/bin/env bash
# suite: e2e clusters 80 The operator, brokers and clients in pods (root; E2E_SHORT=1, E2E_KEEP=1, E2E_RUN=TestName)
set -euo pipefail
: "${SUITE:?run this with make suite}"

[ -z "${FELIX_SOAK:-}" ] || export E2E_TIMEOUT=${E2E_TIMEOUT:-110m}
exec hack/k8s/e2e.sh -test.run "${E2E_RUN:-}" "$@"
