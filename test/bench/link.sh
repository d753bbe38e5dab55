#!/usr/bin/env bash
# Measures delivery latency and replay throughput across a delayed, lossy link, and prints a table for
# docs/benchmarks.md. The broker and its clients run in two new network namespaces. Requires root.
#
#   test/bench/link.sh [ROUND_TRIP_MS [LOSS_PERCENT...]]    defaults to 40 0 0.5 2
#   FELIX=FILE test/bench/link.sh                           measures that binary instead of building one
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)

if [ "${1-}" != --in-namespace ]; then
	"$root/hack/need.sh" link
	if [ -z "${FELIX-}" ]; then
		export FELIX=$root/dist/felix-bench
		CGO_ENABLED=0 go build -C "$root" -buildvcs=false -trimpath -o "$FELIX" ./cmd/felix
	fi
	round_trip=${1:-40}
	losses=("${@:2}")
	[ ${#losses[@]} -gt 0 ] || losses=(0 0.5 2)
	echo "Round trip: $round_trip ms. TCP congestion control: $(cat /proc/sys/net/ipv4/tcp_congestion_control)."
	echo
	echo '| Packet loss | Transport | Latency p50 | Latency p99 | Replay |'
	echo '|---|---|---|---|---|'
	for loss in "${losses[@]}"; do
		# The end of a PID namespace stops all of its processes.
		unshare --net --pid --kill-child --mount-proc "$0" --in-namespace "$round_trip" "$loss"
	done
	exit
fi

round_trip=$2 loss=$3
broker=10.0.0.1
record_bytes=4096 records=50000 replay_seconds=8
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# await COMMAND... repeats a command until it succeeds, for up to 10 s.
await() {
	for _ in $(seq 100); do
		"$@" >/dev/null 2>&1 && return
		sleep 0.1
	done
	"$@"
}

unshare --net sleep infinity &
clients=$!
remotely() { nsenter --target "$clients" --net "$@"; }
has_own_network() { [ "$(readlink "/proc/$clients/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
await has_own_network

vde_switch --daemon --hub --tap near --sock "$dir/switch" </dev/null
sleep infinity | wirefilter -v "$dir/switch:tap://far" -d $((round_trip / 2)) -l "$loss" >"$dir/link.log" 2>&1 &
await ip link set far netns "$clients"
ip link set lo up
ip address add "$broker/24" dev near
ip link set near up
remotely ip address add 10.0.0.2/24 dev far
remotely ip link set far up

"$FELIX" serve --dev --data "$dir/data" --listen "$broker:5000" --admin "$broker:5001" >"$dir/broker.log" 2>&1 &
cd "$dir"
await "$FELIX" stream create backlog --durability durable
head -c $((records * record_bytes * 3 / 4)) /dev/urandom | base64 -w $record_bytes | "$FELIX" pub backlog --transport tcp >/dev/null 2>&1

# milliseconds KEY prints a latency of the last report.
milliseconds() { grep -o "\"$1\":[0-9.]*" report.json | awk -F: '{ printf "%.0f ms", $2 / 1000 }'; }

for transport in quic tcp; do
	remotely "$FELIX" bench latency --addr "$broker:5000" --transport $transport --rate 200 --warmup 1s --duration 5s --json=report.json >/dev/null
	began=$(date +%s%N)
	bytes=$({ remotely timeout $replay_seconds "$FELIX" sub backlog --transport $transport --from earliest --to-end 2>sub.log || [ $? = 124 ]; } | wc -c)
	rate=$(awk -v bytes="$bytes" -v ns=$(($(date +%s%N) - began)) 'BEGIN { printf "%.2f", bytes / ns * 1000 }')
	echo "| $loss% | ${transport^^} | $(milliseconds p50_us) | $(milliseconds p99_us) | $rate MB/s |"
done
