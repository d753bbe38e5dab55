#!/usr/bin/env bash
# `make soak`: the checks that are too long or not repeatable enough for CI. Run it on an otherwise idle host, because it
# enforces the tests' wall-clock limits.
#
#   hack/soak.sh                        every step
#   hack/soak.sh test chaos             only these
#   FELIX_SEED=123 hack/soak.sh test    repeat the cases of an earlier run
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/steps.sh

all=(test sim sim-bugs sim-limits postgres clients felixctl rust clients-upgrade kafka-compare kafka-apps kafka-clients kafka-suites kafka-faults chaos memory stalled ageing dist controllers e2e)
[ $# -gt 0 ] || set -- "${all[@]}"
for name; do
	[[ " ${all[*]} " == *" $name "* ]] || { echo "unknown step '$name'; the steps are: ${all[*]}" >&2; exit 2; }
done

export FELIX_SEED=${FELIX_SEED:-$((RANDOM * 32768 + RANDOM + 1))} FELIX_SOAK=1 FELIX_FROM_SOURCE=${FELIX_FROM_SOURCE-1}
echo "FELIX_SEED=$FELIX_SEED"
make bin/felix

for name; do
	case $name in
	test) step test 40 env RAPID_CHECKS="${RAPID_CHECKS:-1000}" make test ;;
	sim) step sim 240 make sim sim-large SIM='(Growth|Storage|Zones|Mirror)?' SEED="$FELIX_SEED" SEEDS="${SEEDS:-1000}" ;;
	sim-bugs | sim-limits) step "$name" 60 make "$name" SEED="$FELIX_SEED" SEEDS=100 ;;
	postgres) step postgres 25 make test-postgres ;;
	clients) step clients 20 env FELIX_CLIENTS=latest make conformance ;;
	felixctl) step felixctl 30 test/conformance/felixctl.sh ;;
	rust) step rust 30 test/conformance/rust.sh ;;
	clients-upgrade) step clients-upgrade 30 env RACE=0 hack/test.sh -tags compat,conformance -count=1 -timeout 28m -run PublishedClients ./test/compat ;;
	kafka-compare) step kafka-compare 20 make test-kafka-compare ;;
	kafka-apps) step kafka-apps 20 make test-kafka-apps ;;
	kafka-clients) step kafka-clients 30 make test-kafka-clients ;;
	kafka-suites) step kafka-suites 30 make test-kafka-suites ;;
	kafka-faults) step kafka-faults 30 make test-kafka-faults ;;
	chaos) step chaos 125 env CHAOS_FOR="${CHAOS_FOR:-20m}" make test-chaos ;;
	memory) step memory 20 env OVERLOAD_FOR="${OVERLOAD_FOR:-2m}" make test-memory ;;
	stalled) step stalled 30 make test-stalled ;;
	ageing) step ageing 45 env OMIT= make test-ageing ;;
	dist) step dist 45 make dist ;;
	controllers) step controllers 75 make test-controllers test-chart ;;
	e2e) step e2e 120 env E2E_TIMEOUT=110m make e2e ;;
	esac
done
echo "FELIX_SEED=$FELIX_SEED"
summary
