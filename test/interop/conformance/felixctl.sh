#!/usr/bin/env bash
# Runs every data-plane command of the published felixctl on its default settings. Part of `make soak`.
#
# The first run builds felixctl with cargo into the user's cache directory. FELIX_BIN selects the broker (bin/felix).
# Exit status: 0 passed, 1 failed, 3 felixctl could not be installed.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
felix=${FELIX_BIN:-$root/bin/felix}
version=0.7.0-preview.2
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/felix/felixctl-$version

fail() {
	echo "felixctl: $1" >&2
	exit "${2:-1}"
}

[ -x "$felix" ] || fail "$felix does not exist; run make build"
if [ ! -x "$prefix/bin/felixctl" ]; then
	cargo install --locked --ignore-rust-version --debug --root "$prefix" --version "$version" felixctl ||
		fail "NOT RUN: cargo could not install felixctl $version" 3
fi

# shellcheck source=devbroker.sh
. "$root/test/interop/conformance/devbroker.sh"
start_broker "$felix"
cli stream create orders >/dev/null

felixctl() {
	timeout 60 "$prefix/bin/felixctl" --brokers "$(setting addr)" --tenant "$(setting tenant)" --namespace default \
		--token "$(setting token)" --ca-file "$dir/data/tls/tls.crt" "$@" </dev/null
}

# The second record spans many packets.
records=(first "$(printf '%050000d' 2)" last)
for record in "${records[@]}"; do
	felixctl pub orders "$record" >/dev/null || fail "pub failed"
done
felixctl sub orders --from earliest --count "${#records[@]}" >"$dir/received" || fail "sub failed"
printf '%s\n' "${records[@]}" | cmp - "$dir/received" || fail "sub printed different records than were published"
echo "felixctl $version: published and received ${#records[@]} records"

# Idempotent producers continue across added shards. Several keys make sure that one of them moves.
cli stream create growing --shards 2 >/dev/null
producers=()
for key in a b c d; do
	felixctl pub growing "$key" --key "$key" --idempotent --count 3000 >/dev/null &
	producers+=($!)
done
cli sub growing --from earliest --count 100 --timeout 60s --quiet >/dev/null
cli stream update growing --shards 7 >/dev/null
for producer in "${producers[@]}"; do
	wait "$producer" || fail "an idempotent producer failed when shards were added"
done
counts=$(cli sub growing --from earliest --to-end --quiet | sort | uniq -c | xargs)
[ "$counts" = "3000 a 3000 b 3000 c 3000 d" ] || fail "stored $counts, want 3000 of each"
echo "felixctl $version: stored every record once while shards were added"

# expect PATTERN ARGS... runs felixctl and matches its output, joined into one line.
used=$'pub\nsub\n'
expect() {
	local pattern=$1 output
	shift
	output=$(felixctl "$@" | tr -s ' \t\n' ' ') || fail "$* failed"
	[[ ${output% } =~ $pattern ]] || fail "$* printed '$output', want /$pattern/"
	used+="$*"$'\n'
}

cli cache create settings --shards 2 >/dev/null
expect '' cache put settings colour blue --ttl-ms 3600000
expect '^blue$' cache get settings colour
expect 'colour.*blue' cache watch settings --retained --count 1
expect '' cache del settings colour
expect 'blue.*colour' cache watch settings --key colour --from 0 --count 2
expect '^5$' counter add settings visits 5
expect '^5$' counter get settings visits

cli stream create jobs >/dev/null
cli pub jobs a b c --quiet
expect '' group create jobs workers --from earliest
expect '0:0:1.*0:1:1.*0:2:1' group poll jobs workers --visibility-ms 600000
expect '' group ack jobs workers 0:0
expect 900000 group extend jobs workers 0:1:1 --for-ms 900000
expect '' group nack jobs workers 0:1:1
expect '0:1:2' group poll jobs workers
expect '' group dead-letters add jobs workers 0:1 0:2
expect '0:1.*0:2' group dead-letters ls jobs workers
expect '' group dead-letters discard jobs workers 0:2 --yes
expect '' group dead-letters redrive jobs workers 0:1
expect '0:1:1' group poll jobs workers
expect '"dead_letters": ?0' group describe jobs workers --json
expect '' group seek jobs workers earliest --yes
expect '0:0:1' group poll jobs workers
expect true group rm jobs workers --yes --json

expect '"oldest": ?2' stream trim jobs --shard 0 --before 2 --expected-offset 3 --json
expect '^c$' sub jobs --from earliest --count 1
expect '"shard": ?6' topology growing --json
expect '"shard": ?1' topology settings --cache --json
expect '"serving": ?true' inspect shard jobs --json
expect '"serving": ?true' inspect shard settings --cache --json
cli sub orders --from earliest --count 4 --timeout 60s --quiet >"$dir/subscriber" &
subscriber=$!
until [ -s "$dir/subscriber" ] || ! kill -0 "$subscriber"; do sleep 0.1; done
expect 'orders.*developer' inspect subs orders
expect '' pub orders fourth
wait "$subscriber"

expect . bench ingest orders --total 2000
expect . bench latency orders --total 50 --warmup 5
expect . bench fanout orders --total 50 --warmup 5
expect . bench cache settings --total 50 --warmup 5

# check_used COMMAND... fails if a data-plane subcommand was not run above.
check_used() {
	local verb verbs
	grep -qE "^$*( |$)" <<<"$used" || [ $# = 0 ] || fail "$* is not tested"
	verbs=$(felixctl "$@" --help | sed -n '/^Commands:/,/^$/p' | awk '/^  / && !/control plane/ { print $1 }')
	for verb in $verbs; do
		case $verb in
		help | context | completions) ;;
		*) check_used "$@" "$verb" ;;
		esac
	done
}
check_used
echo "felixctl $version: every data-plane command works"
