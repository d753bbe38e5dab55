#!/usr/bin/env bash
# `make soak`: the checks that are too long or not repeatable enough for CI. Run it on an otherwise idle host, because it
# enforces the tests' wall-clock limits.
#
#   hack/soak.sh                        every step
#   hack/soak.sh test chaos             only these
#   hack/soak.sh ci                     the suites that CI runs, with the cases that it omits
#   FELIX_SEED=123 hack/soak.sh test    repeat the cases of an earlier run
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/steps.sh

declare -A limits=([test]=90)
all=(test) ci=(test)
while read -r name kind minutes _; do
	[ "$kind" = soak ] || minutes=$((minutes * 4)) # CI's suites run more cases here
	limits[$name]=$minutes
	[ "$name" != long ] || continue # the step "test" includes the long tests
	all+=("$name")
	[ "$kind" = soak ] || ci+=("$name")
done < <(hack/suite.sh --table)

[ $# -gt 0 ] || set -- "${all[@]}"
selected=()
for name; do
	if [ "$name" = ci ]; then
		selected+=("${ci[@]}")
	elif [ -n "${limits[$name]:-}" ]; then
		selected+=("$name")
	else
		echo "unknown step '$name'; the steps are: ci ${all[*]}" >&2
		exit 2
	fi
done

export FELIX_SEED=${FELIX_SEED:-$((RANDOM * 32768 + RANDOM + 1))} FELIX_SOAK=1 FELIX_FROM_SOURCE=${FELIX_FROM_SOURCE-1}
echo "FELIX_SEED=$FELIX_SEED"

for name in "${selected[@]}"; do
	case $name in
	test) step test "${limits[test]}" env RAPID_CHECKS="${RAPID_CHECKS:-1000}" hack/suite.sh long -timeout 80m ;;
	sim-bugs | sim-limits) step "$name" "${limits[$name]}" env SEEDS=100 hack/suite.sh "$name" ;;
	*) step "$name" "${limits[$name]}" hack/suite.sh "$name" ;;
	esac
done
echo "FELIX_SEED=$FELIX_SEED"
summary
