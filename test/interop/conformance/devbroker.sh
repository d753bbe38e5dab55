# Sourced by the checks of the Rust clients. The sourcing script defines fail.

# start_broker BINARY starts a development broker with its files under $dir, and stops it when the script exits.
start_broker() {
	local name deadline=$((SECONDS + 60))
	broker_binary=$1

	# Neither the environment nor the user's configuration may change the defaults.
	for name in "${!FELIX_@}"; do unset "$name"; done
	dir=$(mktemp -d)
	export HOME=$dir XDG_CONFIG_HOME=$dir
	context=$dir/data/dev/context.yaml

	"$broker_binary" serve --dev --data "$dir/data" --listen 127.0.0.1:0 --admin 127.0.0.1:0 >"$dir/broker.log" 2>&1 &
	broker=$!
	trap stop_broker EXIT

	until [ -s "$context" ] && cli stream list >/dev/null; do
		kill -0 "$broker" 2>/dev/null || fail "the broker exited"
		[ "$SECONDS" -lt "$deadline" ] || fail "the broker did not become ready"
		sleep 0.1
	done
}

stop_broker() {
	[ $? = 0 ] || tail -n 30 "$dir/broker.log" >&2
	kill "$broker" 2>/dev/null || true
	wait "$broker" || true
	rm -rf "$dir"
}

# cli ARGS... runs the felix command against the broker.
cli() { FELIX_CONTEXT=$context "$broker_binary" "$@"; }

# setting KEY prints a value from the broker's context file.
setting() { sed -n "s/^$1: //p" "$context"; }
