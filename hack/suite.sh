#!/usr/bin/env bash
# Runs a test suite, or lists them all. Further arguments go to the suite's test runner.
#
#   hack/suite.sh
#   hack/suite.sh kafka -run TestKcat
#
# A file named run.sh, up to two directories below test/, declares each of its suites in a line:
#
#   # suite: NAME KIND MINUTES DESCRIPTION
#
# KIND is "busy" for a CI suite that can use every CPU, "clusters" for one that runs many brokers in real time, "waits"
# for one that often waits, "alone" for one that would starve any other, "last" for one that runs alone after all others,
# and "soak" for a suite that only the soak runs. CI stops a suite after MINUTES. It starts those of the kind "alone" first,
# and then those with the highest limit. The script runs in the repository's root, with the name in SUITE and hack/env.sh
# applied.
set -euo pipefail
cd "$(dirname "$0")/.."

table() { sed -n 's/^# suite: //p' test/{,*/,*/*/}run.sh; }

case ${1:-} in
'')
	printf '%-16s %-7s %s\n' NAME 'RUNS IN' CHECKS
	table | sort | while read -r name kind _ text; do
		[ "$kind" = soak ] || kind=CI
		printf '%-16s %-7s %s\n' "$name" "$kind" "$text"
	done
	;;
--table) table | awk '{ print ($2 == "last") - ($2 == "alone"), $0 }' | sort -k 1,1n -k 4,4nr -k 2,2 | cut -d ' ' -f 2- ;;
*)
	if ! script=$(grep -l -F "# suite: $1 " test/{,*/,*/*/}run.sh); then
		echo "unknown suite '$1'; 'make suite' lists them" >&2
		exit 2
	fi
	. hack/env.sh
	SUITE=$1 exec "$script" "${@:2}"
	;;
esac
