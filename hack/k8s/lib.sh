# shellcheck shell=bash
# Helpers for cluster.sh: process management, certificates and waits with a timeout. $dir is the cluster's directory.

die() {
	echo "hack/k8s: $*" >&2
	exit 1
}

# --- Processes. run/NAME.pid stores a process id and its start time, so that a reused id is never mistaken for one of
# the cluster's processes.

began() { # PID
	# Strip the command name first, because it can contain any character.
	sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d ' ' -f 20
}

pid_of() { # NAME: prints the id of the process if it runs
	local pid time
	[ -e "$dir/run/$1.pid" ] || return 1
	read -r pid time <"$dir/run/$1.pid" || return 1
	[ -n "$time" ] && [ "$(began "$pid")" = "$time" ] && echo "$pid"
}

running() { pid_of "$1" >/dev/null; }

daemon() { # NAME COMMAND...
	local name=$1 pid
	shift
	! running "$name" || return 0
	# Do not inherit the lock or the caller's pipe, which would then stay open until the cluster stops.
	# Fewer collections and no spinning threads leave more CPU time for the pods, which inherit neither variable.
	GOGC=300 GOMAXPROCS=1 setsid "$@" </dev/null >>"$dir/log/$name.log" 2>&1 8>&- 9>&- &
	pid=$!
	echo "$pid $(began "$pid")" >"$dir/run/$name.pid"
}

# end sends SIGTERM to all the processes, and SIGKILL to those that remain after five seconds.
end() { # NAME...
	local name pid signal left
	for signal in TERM KILL; do
		for name; do
			if pid=$(pid_of "$name"); then kill "-$signal" "$pid" 2>/dev/null || true; fi
		done
		for _ in {1..50}; do
			left=
			for name; do ! running "$name" || left=1; done
			[ -n "$left" ] || break 2
			sleep 0.1
		done
	done
	for name; do rm -f "$dir/run/$name.pid"; done
}

within() { # SECONDS WHAT COMMAND...
	local end=$((SECONDS + $1)) what=$2
	shift 2
	until "$@" >/dev/null 2>&1; do
		if [ $SECONDS -ge $end ]; then
			tail -n 5 "$dir"/log/*.log >&2 || true
			die "$what took too long; the logs are in $dir/log"
		fi
		sleep 0.2
	done
}

# --- Certificates use P-256 and one CA per cluster. Each is generated once.

authority() {
	[ ! -e "$dir/pki/accounts.pub" ] || return 0
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=$name" \
		-keyout "$dir/pki/ca.key" -out "$dir/pki/ca.crt" 2>/dev/null
	openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$dir/pki/accounts.key" 2>/dev/null
	openssl pkey -in "$dir/pki/accounts.key" -pubout -out "$dir/pki/accounts.pub"
}

certificate() { # FILE SUBJECT [ALTERNATIVE NAMES]
	local file=$dir/pki/$1
	[ ! -e "$file.crt" ] || return 0
	openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "$2" -keyout "$file.key" -out "$file.csr" 2>/dev/null
	{
		echo "extendedKeyUsage = serverAuth, clientAuth"
		[ -z "${3:-}" ] || echo "subjectAltName = $3"
	} >"$file.ext"
	openssl x509 -req -in "$file.csr" -CA "$dir/pki/ca.crt" -CAkey "$dir/pki/ca.key" -days 3650 \
		-set_serial "0x$(openssl rand -hex 12)" -extfile "$file.ext" -out "$file.crt.part" 2>/dev/null
	mv "$file.crt.part" "$file.crt"
}

access() { # FILE: prints a kubeconfig for the certificate of that name
	cat <<YAML
apiVersion: v1
kind: Config
current-context: $name
contexts: [{name: $name, context: {cluster: $name, user: $1}}]
clusters:
  - name: $name
    cluster: {server: "$server", certificate-authority-data: $(base64 -w 0 "$dir/pki/ca.crt")}
users:
  - name: $1
    user: {client-certificate-data: $(base64 -w 0 "$dir/pki/$1.crt"), client-key-data: $(base64 -w 0 "$dir/pki/$1.key")}
YAML
}
