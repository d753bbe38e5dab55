#!/usr/bin/env bash
# Makes from markers what is never written by hand: the deepcopy functions, the CRDs and their reference in docs/reference/crds.md
# (api/), and the roles of the operator and of brokers (cmd/felix-operator). `make manifests`, that is `go generate ./api/...`, calls it, and
# `make verify` finds what it would change. The chart gets copies: it adds to them as it renders.
set -euo pipefail
cd "$(dirname "$0")/.."

generator=$(hack/tool.sh controller-gen)
"$generator" object paths=./api/...
"$generator" crd paths=./api/... output:crd:dir=config/crd/bases
"$generator" rbac:roleName=felix-operator paths=./cmd/felix-operator output:rbac:dir=config/rbac

cp config/crd/bases/*.yaml charts/felix/files/crds/
cp config/rbac/role.yaml charts/felix/files/role.yaml

# Its templates and what it leaves out are in hack/apidocs.
reference=$(hack/tool.sh crd-ref-docs)
"$reference" --log-level=ERROR --source-path=./api --config=hack/apidocs/config.yaml --templates-dir=hack/apidocs/templates \
	--renderer=markdown --output-path=docs/reference/crds.md
