#!/usr/bin/env bash
# Runs the program in rust/, which checks the published Rust library on its default settings. Part of `make soak`.
#
# cargo builds the program in the user's cache directory. FELIX_BIN selects the broker (bin/felix).
# With --install, it only builds the program and prints its path.
# Exit status: 0 passed, 1 failed, 3 the program could not be built.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
felix=${FELIX_BIN:-$root/bin/felix}
target=${XDG_CACHE_HOME:-$HOME/.cache}/felix/rust-client

fail() {
	echo "rust: $1" >&2
	exit "${2:-1}"
}

[ -x "$felix" ] || fail "$felix does not exist; run make build"
cargo build --locked --ignore-rust-version --manifest-path "$root/test/interop/conformance/rust/Cargo.toml" --target-dir "$target" ||
	fail "NOT RUN: cargo could not build the program" 3
if [ "${1:-}" = --install ]; then
	echo "$target/debug/felix-conformance"
	exit
fi

# shellcheck source=devbroker.sh
. "$root/test/interop/conformance/devbroker.sh"
start_broker "$felix"
for stream in live history jobs orders; do cli stream create "$stream" >/dev/null; done
cli stream create keyed --shards 4 >/dev/null
cli cache create settings --shards 2 >/dev/null

"$target/debug/felix-conformance" "$(setting addr)" "$dir/data/tls/tls.crt" "$dir/data/dev/token" || fail "a check failed"
echo "rust: every check passed"
