#!/usr/bin/env bash
# suite: chaos waits 32 Brokers that are killed, paused and partitioned under load (CHAOS_FOR=20m adds seeds)
# suite: memory soak 20 Overload in 512 MiB cgroups (OVERLOAD_FOR=25s)
# suite: stalled soak 30 Stalled subscribers of every protocol in a 512 MiB cgroup (STALLED=6000, CASES=regexp)
# suite: ageing soak 45 State at its limits in 512 MiB cgroups (OMIT lists the steps to skip, by default four slow ones)
# suite: throttled soak 15 Elections and throughput of three brokers with a tenth of a core each (THROTTLED_FOR=30s, MILLICORES=100)
set -euo pipefail
: "${SUITE:?run this with make suite}"

if [ -n "${FELIX_SOAK:-}" ]; then
	: "${OVERLOAD_FOR:=2m}" "${THROTTLED_FOR:=5m}" "${OMIT=}"
	[ "$SUITE" != chaos ] || export CHAOS_FOR=${CHAOS_FOR:-20m}
fi
if [ -z "${FELIX_BINARY:-}" ]; then
	make bin/felix
	export FELIX_BINARY=$PWD/bin/felix
fi
run() { RACE=0 TEST_FORMAT=${TEST_FORMAT:-standard-verbose} hack/test.sh -tags chaos -count=1 ./test/process "$@"; }

case $SUITE in
chaos)
	hack/need.sh postgres
	hack/need.sh prometheus
	unset GOMAXPROCS # these brokers run on every CPU, in CI too
	[ -z "${CHAOS_FOR:-}" ] || : "${CHAOS_TIMEOUT:=120m}"
	export TEST_FORMAT=${TEST_FORMAT:-testname}
	set -- -timeout "${CHAOS_TIMEOUT:-15m}" "$@"
	# Simulations are cheapest on one thread. They run first, so that they do not starve the broker processes.
	simulated=(-tags chaos -count=1 ./test/scenarios/chaos)
	[ -n "${FELIX_SOAK:-}" ] || simulated+=(-cpu 1 -parallel 1)
	status=0
	GOGC=${GOGC:-400} RACE=0 hack/test.sh "${simulated[@]}" "$@" || status=$?
	run "$@"
	exit "$status"
	;;
memory) FELIX_OVERLOAD_FOR=${OVERLOAD_FOR:-25s} run -timeout 19m -run TestOverloadUnderMemoryLimit "$@" ;;
stalled) FELIX_STALLED_SUBSCRIBERS=${STALLED:-6000} run -timeout 29m -run "TestStalledSubscribersUnderMemoryLimit/(${CASES:-.})" "$@" ;;
throttled) FELIX_THROTTLED_FOR=${THROTTLED_FOR:-30s} FELIX_MILLICORES=${MILLICORES:-100} run -timeout 14m -run TestClusterUnderCPULimit "$@" ;;
ageing)
	hack/need.sh postgres
	FELIX_AGEING=1 FELIX_AGEING_OMIT=${OMIT-removed brokers,term history,tombstones,shard additions} \
		run -timeout 44m -run TestAgeingUnderMemoryLimit "$@"
	;;
esac
