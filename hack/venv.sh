#!/usr/bin/env bash
# Installs a file of pinned Python packages once, and prints the directory of the virtual environment. Its subdirectory
# `wheels` has the packages, for further environments.
#
#   hack/venv.sh REQUIREMENTS    PYTHON selects the interpreter
set -euo pipefail
requirements=${1:?usage: hack/venv.sh REQUIREMENTS}
. "$(dirname "$0")/env.sh"

"$(dirname "$0")/need.sh" python
python=${PYTHON:-python3}
key=$("$python" -c 'import hashlib, sys
if sys.version_info < (3, 11):
    sys.exit("Python 3.11 or later is required; set PYTHON to such an interpreter")
print(hashlib.sha256((sys.version + sys.base_prefix + open(sys.argv[1]).read()).encode()).hexdigest()[:16])' "$requirements")

venv=$cache/venvs/$key
mkdir -p "$cache/venvs"
exec 9>"$venv.lock"
if command -v flock >/dev/null; then flock 9; fi
if [ ! -e "$venv/.complete" ]; then
	echo "installing $requirements" >&2
	rm -rf "$venv"
	"$python" -m venv "$venv" >&2
	pip=("$venv/bin/python" -m pip --quiet --disable-pip-version-check --no-input)
	"${pip[@]}" wheel --no-deps --wheel-dir "$venv/wheels" --requirement "$requirements" >&2
	"${pip[@]}" install --no-deps --no-index "$venv"/wheels/*.whl >&2
	touch "$venv/.complete"
fi
echo "$venv"
