# The step runner that .ci/run and hack/soak.sh source. Every step runs even after another has failed, so one run shows
# all failures. Steps read no standard input and leave no process behind.
exec </dev/null
export CI=true DEBIAN_FRONTEND=noninteractive GIT_TERMINAL_PROMPT=0 TERM=dumb

logs=$(mktemp -d "${TMPDIR:-/tmp}/felix-ci.XXXXXX")
declare -A groups=() began=()
finished=() failed=()

cleanup() {
	local group
	for group in "${groups[@]}"; do kill -KILL -- "-$group" 2>/dev/null || true; done
	rm -rf "$logs"
}
trap cleanup EXIT
trap 'exit 143' INT TERM HUP

# start NAME MINUTES COMMAND... starts a step in the background. timeout gives it a process group of its own.
start() {
	local name=$1 minutes=$2
	shift 2
	echo "=== $name: $*" >"$logs/$name"
	timeout --kill-after=20s "${minutes}m" "$@" >>"$logs/$name" 2>&1 &
	groups[$name]=$!
	began[$name]=$SECONDS
}

# finish NAME prints a step's output and waits for its end.
finish() {
	local name=$1 group=${groups[$1]} status=0
	tail --pid="$group" --sleep-interval=0.2 -n +1 -f "$logs/$name" &
	local follower=$!
	wait "$group" || status=$?
	kill -KILL -- "-$group" 2>/dev/null || true
	unset "groups[$name]"
	wait "$follower" || true
	finished+=("$name")
	if [ "$status" -ne 0 ]; then
		[ "$status" -ne 124 ] || echo "=== $name timed out"
		echo "=== $name FAILED (exit status $status)"
		failed+=("$name")
	fi
	echo "=== $name: $((SECONDS - began[$name])) s"
}

# step NAME MINUTES COMMAND... runs a step.
step() {
	start "$@"
	finish "$1"
}

# summary repeats the test runners' closing lines and failure messages, and exits 1 if a step failed.
summary() {
	local name
	printf '\n=== summary after %d min %d s\n' $((SECONDS / 60)) $((SECONDS % 60))
	for name in "${finished[@]}"; do
		grep -E '^(DONE [0-9]+ tests|[0-9]+ passed, [0-9]+ failed|controllers: [0-9.]+ %|--- FAIL|  from apply)' "$logs/$name" |
			tail -n 6 | sed "s/^/$name: /" || true
	done
	# Broker logs follow a failure message and can be long, so the tests' own lines are repeated.
	for name in "${failed[@]}"; do
		grep -E '^ +[a-z0-9_]+_test\.go:[0-9]+: |^goleak: |^.Goroutine [0-9]+ in state' "$logs/$name" | awk '!seen[$0]++' |
			tail -n 40 | cut -c 1-1000 | sed "s/^ */$name: /" || true
	done
	if [ ${#failed[@]} -gt 0 ]; then
		echo "FAILED: ${failed[*]}"
		exit 1
	fi
}
