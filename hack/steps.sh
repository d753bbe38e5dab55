# The step runner that .ci/run and hack/soak.sh source. Every step runs even after another has failed, so one run shows
# all failures. Steps read no standard input and leave no process behind.
exec </dev/null
export CI=true DEBIAN_FRONTEND=noninteractive GIT_TERMINAL_PROMPT=0 TERM=dumb

logs=$(mktemp -d "${TMPDIR:-/tmp}/felix-ci.XXXXXX")
declare -A groups=() lanes=() commands=()
queue=() finished=() failed=()

# host_cpu prints the CPU seconds that the host has used since it started.
host_cpu() { awk -v hz="$(getconf CLK_TCK)" '/^cpu / { print int(($2 + $3 + $4 + $7 + $8) / hz) }' /proc/stat 2>/dev/null || echo 0; }
# stolen_cpu prints the CPU seconds that a hypervisor has withheld from the host since it started.
stolen_cpu() { awk -v hz="$(getconf CLK_TCK)" '/^cpu / { print int($9 / hz) }' /proc/stat 2>/dev/null || echo 0; }
cpu_at_start=$(host_cpu) stolen_at_start=$(stolen_cpu)

cleanup() {
	local group
	for group in "${groups[@]}"; do kill -KILL -- "-$group" 2>/dev/null || true; done
	rm -rf "$logs" ${memory_dir:+"$memory_dir"}
}
memory_dir=
trap cleanup EXIT
trap 'exit 143' INT TERM HUP

# use_memory TMPFS GIB moves the temporary files of later steps to a directory in TMPFS. It does nothing unless TMPFS has
# GIB free and allows programs to run, and the host has twice that much memory available.
# Brokers sync all the time. On a disk that costs CPU time, and a stalled disk makes their leaders resign.
use_memory() {
	local want_kib=$(($2 << 20)) free_kib available_kib
	free_kib=$(df -P -k "$1" 2>/dev/null | awk 'NR == 2 { print $4 }') || return 0
	available_kib=$(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo 2>/dev/null) || return 0
	((free_kib >= want_kib && available_kib >= 2 * want_kib)) || return 0
	memory_dir=$(mktemp -d "$1/felix.XXXX") || return 0
	chmod 1777 "$memory_dir" # PostgreSQL runs as another user
	install /dev/null "$memory_dir/program"
	if [ -x "$memory_dir/program" ]; then export TMPDIR=$memory_dir; fi
}

# start NAME MINUTES COMMAND... starts a step in the background. timeout gives it a process group of its own.
start() {
	local name=$1 minutes=$2
	shift 2
	echo "=== $name: $*" >"$logs/$name"
	FELIX_PACKAGE_TIMES=$logs/$name.packages timeout --kill-after=20s "${minutes}m" \
		hack/cputime.sh "$logs/$name.time" "$@" >>"$logs/$name" 2>&1 &
	groups[$name]=$!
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
		[ "$status" -ne 124 ] || printf '\n=== %s timed out\n' "$name" | tee -a "$logs/$name"
		echo "=== $name FAILED (exit status $status)"
		failed+=("$name")
	fi
	echo "=== $name ended at $SECONDS s"
}

# step NAME MINUTES COMMAND... runs a step.
step() {
	start "$@"
	finish "$1"
}

# enqueue NAME KIND MINUTES COMMAND... adds a step for run_queue. hack/suite.sh describes the kinds. Busy steps have a
# lower priority, so that they do not delay the real-time clusters of the others. The further kind "idle" is for a step
# without any timeouts of its own, which uses the CPU time that the others leave.
enqueue() {
	local niceness=0
	case $2 in
	busy) niceness=5 ;;
	idle) niceness=15 ;;
	esac
	queue+=("$1")
	case $2 in
	clusters) lanes[$1]=busy ;;
	last) lanes[$1]=alone ;;
	*) lanes[$1]=$2 ;;
	esac
	commands[$1]=$(printf '%q ' start "$1" "$3" nice -n "$niceness" "${@:4}")
}

# is_free LANE succeeds if no step runs in the lane "busy", "waits", "alone" or "idle".
is_free() {
	local name
	for name in "${!groups[@]}"; do
		[ "${lanes[$name]}" != "$1" ] || return 1
	done
}

# take_lane NAME succeeds if a step can start. Each lane runs one step, because more would starve clusters into timeouts.
# A step that waits may also take the busy lane, which the busy steps ahead of it in the queue have then left.
# Only an idle step can run beside one that runs alone.
take_lane() {
	[ "${lanes[$1]}" = idle ] || is_free alone || return 1
	case ${lanes[$1]} in
	idle) is_free idle ;;
	alone) is_free busy && is_free waits ;;
	busy) is_free busy ;;
	waits) is_free waits || { is_free busy && lanes[$1]=busy; } ;;
	esac
}

# start_queued starts each queued step that has a lane.
start_queued() {
	local i
	for i in "${!queue[@]}"; do
		take_lane "${queue[i]}" || continue
		eval "${commands[${queue[i]}]}"
		unset "queue[i]"
	done
}

# run_queue starts each queued step as soon as it has a lane, and waits for all of them.
run_queue() {
	local name
	while [ $((${#queue[@]} + ${#groups[@]})) -gt 0 ]; do
		start_queued
		sleep 0.5
		for name in "${!groups[@]}"; do
			kill -0 "${groups[$name]}" 2>/dev/null || finish "$name"
		done
	done
}

# print_times prints the times of each step, and of its test packages. The rest of a step's time is mostly compilation.
print_times() {
	local name
	printf '\n%8s %8s\n' 'CPU s' 'wall s'
	for name in "${finished[@]}"; do
		touch "$logs/$name".{time,packages}
		awk -v name="$name" '/^[0-9]/ { printf "%8.0f %8.0f  %s\n", $2 + $3, $1, name }' "$logs/$name.time"
		awk -v root="$PWD/" '/^[0-9]/ { printf "%8.1f %8.1f      %s\n", $2 + $3, $1, substr($0, index($0, root) + length(root)) }' \
			"$logs/$name.packages" | sort -nr
	done
	printf '%8d %8d  the whole host, including Kubernetes and its pods\n' $(($(host_cpu) - cpu_at_start)) "$SECONDS"
}

# print_causes LOG prints the failure messages of Go, Node.js, pytest and the conformance cases, which long broker logs
# can follow. If there are none, it prints the end of the log.
print_causes() {
	local go='^ +[a-z0-9_]+_test\.go:[0-9]+: |^goleak: |^.Goroutine [0-9]+ in state'
	local node='^test at |^✖ .*ms\)$|^  [A-Za-z]*Error\b'
	local pytest='^E   |^(FAILED|ERROR) '
	local conformance='^FAIL +[0-9.]+ s |^[A-Za-z_.]*Error: '
	if grep -a -E "$go|$node|$pytest|$conformance" "$1" | awk '!seen[$0]++' | tail -n 40 | grep -a .; then
		grep -a '^=== .* timed out$' "$1" || true
	else
		tail -n 10 "$1"
	fi
}

# summary repeats the test runners' closing lines and failure messages, and exits 1 if a step failed.
summary() {
	local name
	print_times
	printf '\n=== summary after %d min %d s\n' $((SECONDS / 60)) $((SECONDS % 60))
	for name in "${finished[@]}"; do
		grep -E '^(DONE [0-9]+ tests|[0-9]+ passed, [0-9]+ failed|ℹ (pass|fail) [0-9]+|controllers: [0-9.]+ %|--- FAIL|  from apply)' "$logs/$name" |
			tail -n 6 | sed "s/^/$name: /" || true
	done
	echo "a hypervisor withheld $(($(stolen_cpu) - stolen_at_start)) CPU seconds"
	for name in "${failed[@]}"; do
		print_causes "$logs/$name" | cut -c 1-1000 | sed "s/^ */$name: /"
	done
	if [ ${#failed[@]} -gt 0 ]; then
		echo "FAILED: ${failed[*]}"
		exit 1
	fi
}
