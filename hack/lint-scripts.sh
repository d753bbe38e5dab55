#!/usr/bin/env bash
# Lints the shell and Python files added since the first release. Older files predate this check.
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/env.sh

added() { git diff -z --name-only --diff-filter=A bd82a1b -- "$1"; }

hack/need.sh shellcheck
added '*.sh' | xargs -0 shellcheck --shell=bash --external-sources --source-path=SCRIPTDIR

ruff=0.14.0
venv=$cache/tools/ruff-$ruff
if [ ! -x "$venv/bin/ruff" ]; then
	hack/need.sh python
	python3 -m venv "$venv"
	"$venv/bin/pip" install --quiet --disable-pip-version-check "ruff==$ruff"
fi
added '*.py' | xargs -0 "$venv/bin/ruff" check --no-cache
