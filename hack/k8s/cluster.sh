#!/usr/bin/env bash
# Runs a local Kubernetes test cluster with a control plane and nodes that run real pods. Requires root on Linux
# with cgroup v1. Elsewhere, run the same tests on kind (test/kube/e2e/README.md).
#
#   hack/k8s/cluster.sh up [NODES]      start the cluster, or its stopped components (default 3 nodes)
#   hack/k8s/cluster.sh run COMMAND...  run a command in the cluster's network, with KUBECONFIG and kubectl set up
#   hack/k8s/cluster.sh load TAR...     import image archives on every running node
#   hack/k8s/cluster.sh off NODE        kill all processes of a node (n1, n2, ...)
#   hack/k8s/cluster.sh on NODE         start the node again
#   hack/k8s/cluster.sh add IMAGE NODE...  start nodes with n1's IMAGE, labelled and tainted felix.local/added
#   hack/k8s/cluster.sh erase NODE      kill a node and delete its disk, including its volumes
#   hack/k8s/cluster.sh down            stop the cluster and delete its directory
#
# FELIX_CLUSTER names the cluster (default felix-e2e). Each cluster is isolated, with its state in $TMPDIR/$FELIX_CLUSTER.
#
# A node is a set of namespaces with its own containerd, kubelet and kube-proxy. A veth pair connects it to a bridge in
# the control plane's namespace. Addresses come from the benchmarking range 198.18.0.0/15, and there is no external
# route. The host's network, mounts and settings are not modified.
#
# Commands in the cluster's network can push to a registry at localhost:5050, and the nodes pull by the same name.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
name=${FELIX_CLUSTER:-felix-e2e}
dir=${TMPDIR:-/tmp}/$name
# shellcheck source=hack/k8s/lib.sh
. "$here/lib.sh"

fabric=198.18.0              # the control plane is .1, node i is .(10+i)
pods=198.18.64.0/18          # node i has 198.18.(64+i).0/24
services=198.19.0.0/16
first_service=198.19.0.1     # the Service address of the API server
dns=198.19.0.10              # as in cluster.yaml
server=https://$fabric.1:6443

inside=(nsenter "--net=/run/netns/$name")
kubectl() { "${inside[@]}" "$bin/kubectl" --kubeconfig "$dir/kubeconfig" "$@"; }
answers() { # NAMESPACE ADDRESS PORT: reports whether the port accepts connections from that namespace
	timeout 2 nsenter "--net=/run/netns/$1" bash -c ": </dev/tcp/$2/$3"
}

# --- Prerequisites

check() {
	[ "$(id -u)" -eq 0 ] || die "root is required to create namespaces, mounts and cgroups"
	[ -d /sys/fs/cgroup/memory ] ||
		die "cgroup v1 is required, but this host has only v2; use kind (test/kube/e2e/README.md)"
	case $dir in /run/* | /var/*) die "the cluster directory must be outside /run and /var, where nodes mount their own directories; set TMPDIR" ;; esac
	"$here/../need.sh" node || die "cannot start nodes: required packages are missing"
}

# --- The control plane

network() {
	[ ! -e "/run/netns/$name" ] || return 0
	ip netns add "$name"
	ip -n "$name" link set lo up
	ip -n "$name" link add fabric type bridge
	ip -n "$name" address add "$fabric.1/24" dev fabric
	ip -n "$name" link set fabric up
	# Route Service addresses through the first node, because only nodes run kube-proxy.
	ip -n "$name" route add "$services" via "$fabric.11"
}

control_plane() {
	local component pki=$dir/pki
	authority
	certificate server /CN=kube-apiserver "IP:$fabric.1,IP:$first_service,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc"
	certificate to-kubelet /O=system:masters/CN=kube-apiserver-to-kubelet
	certificate admin /O=system:masters/CN=admin
	access admin >"$dir/kubeconfig"

	# The cluster is disposable, so etcd does not sync to disk.
	daemon etcd "${inside[@]}" "$bin/etcd" --name "$name" --data-dir "$dir/etcd" --unsafe-no-fsync --log-level warn \
		--listen-client-urls "http://$fabric.1:2379" --advertise-client-urls "http://$fabric.1:2379" \
		--listen-peer-urls "http://$fabric.1:2380" --initial-advertise-peer-urls "http://$fabric.1:2380" \
		--initial-cluster "$name=http://$fabric.1:2380"
	within 180 "etcd" answers "$name" "$fabric.1" 2379 # the API server exits if etcd is unreachable for 20 seconds
	# Detect a lost node within 20 seconds and evict its pods 10 seconds later. The defaults take minutes.
	daemon kube-apiserver "${inside[@]}" "$bin/kube-apiserver" --etcd-servers "http://$fabric.1:2379" \
		--bind-address "$fabric.1" --advertise-address "$fabric.1" --secure-port 6443 \
		--tls-cert-file "$pki/server.crt" --tls-private-key-file "$pki/server.key" --client-ca-file "$pki/ca.crt" \
		--kubelet-client-certificate "$pki/to-kubelet.crt" --kubelet-client-key "$pki/to-kubelet.key" \
		--kubelet-preferred-address-types InternalIP --service-cluster-ip-range "$services" \
		--service-account-issuer https://kubernetes.default.svc.cluster.local \
		--service-account-key-file "$pki/accounts.pub" --service-account-signing-key-file "$pki/accounts.key" \
		--authorization-mode Node,RBAC --enable-aggregator-routing \
		--enable-admission-plugins NodeRestriction,OwnerReferencesPermissionEnforcement \
		--default-not-ready-toleration-seconds 10 --default-unreachable-toleration-seconds 10 --allow-privileged
	within 180 "the API server" kubectl get --raw /readyz
	for component in kube-controller-manager kube-scheduler; do
		certificate "$component" "/CN=system:$component"
		access "$component" >"$dir/pki/$component.kubeconfig"
	done
	daemon kube-controller-manager "${inside[@]}" "$bin/kube-controller-manager" --bind-address 127.0.0.1 \
		--kubeconfig "$pki/kube-controller-manager.kubeconfig" --leader-elect=false --use-service-account-credentials \
		--service-account-private-key-file "$pki/accounts.key" --root-ca-file "$pki/ca.crt" \
		--cluster-cidr "$pods" --allocate-node-cidrs=false --node-monitor-period 2s --node-monitor-grace-period 20s
	daemon kube-scheduler "${inside[@]}" "$bin/kube-scheduler" --bind-address 127.0.0.1 \
		--kubeconfig "$pki/kube-scheduler.kubeconfig" --leader-elect=false
	daemon registry "${inside[@]}" "$bin/registry" -listen :5050
	daemon provisioner "${inside[@]}" "$bin/provisioner" --kubeconfig "$dir/kubeconfig" --base "$dir/volumes"
}

# --- Nodes

route_pods() { # NAMESPACE INDEX: routes a node's pod addresses to that node
	ip -n "$1" route replace "198.18.$((64 + $2)).0/24" via "$fabric.$((10 + $2))"
}

cable() { # INDEX NODES: creates the node's network namespace and the routes to its pods
	local i=$1 space=$name-n$1 address=$fabric.$((10 + $1)) other
	if [ ! -e "/run/netns/$space" ]; then
		ip netns add "$space"
		ip -n "$space" link set lo up
		ip -n "$name" link add "to-n$i" type veth peer name eth0 netns "$space"
		ip -n "$name" link set "to-n$i" master fabric up
		ip -n "$space" address add "$address/24" dev eth0
		ip -n "$space" link set eth0 up
		# kube-proxy fails on a machine that has no default route. The gateway does not forward this traffic.
		ip -n "$space" route add default via "$fabric.1"
		nsenter "--net=/run/netns/$space" sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
	fi
	route_pods "$name" "$i"
	for other in $(seq "$2"); do
		[ "$other" = "$i" ] || route_pods "$space" "$other"
	done
}

configure() { # INDEX
	local node=n$1 address=$fabric.$((10 + $1)) mine=$dir/nodes/n$1
	certificate "$node" "/O=system:nodes/CN=system:node:$node"
	access "$node" >"$mine/kubeconfig"
	cat >"$mine/containerd.toml" <<TOML
version = 2
root = "/var/lib/containerd"
state = "/run/containerd"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "felix.local/pause:1"
  # Without CAP_SYS_RESOURCE, lowering the OOM score fails and no pod would start.
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "$mine/registries"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$mine/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
TOML
	mkdir -p "$mine/registries/localhost:5050"
	echo "[host.\"http://$fabric.1:5050\"]" >"$mine/registries/localhost:5050/hosts.toml"
	cat >"$mine/cni/10-pods.conflist" <<JSON
{
  "cniVersion": "1.0.0", "name": "pods",
  "plugins": [
    {
      "type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true, "ipMasq": false,
      "ipam": {
        "type": "host-local", "dataDir": "/run/cni",
        "ranges": [[{"subnet": "198.18.$((64 + $1)).0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]
      }
    },
    {"type": "portmap", "capabilities": {"portMappings": true}}
  ]
}
JSON
	: >"$mine/resolv.conf" # there is no upstream DNS server
	cat >"$mine/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $address
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: $dir/pki/ca.crt}
authorization: {mode: Webhook}
clusterDNS: [$dns]
clusterDomain: cluster.local
resolvConf: $mine/resolv.conf
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
# The disk belongs to the host, so its usage must not trigger image garbage collection or eviction.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%", imagefs.inodesFree: "0%"}
nodeStatusUpdateFrequency: 4s
nodeLeaseDurationSeconds: 16
maxPods: 60
YAML
	cat >"$mine/kube-proxy.yaml" <<YAML
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
hostnameOverride: $node
clusterCIDR: $pods
clientConnection: {kubeconfig: $dir/pki/kube-proxy.kubeconfig}
# The conntrack table belongs to the host, so do not resize it.
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
YAML
}

power() { # NODE: starts its first process, in cgroups below the caller's
	mkdir -p "$dir/volumes/$1"
	# Read the list of cgroups first, because it changes as the process joins them.
	daemon "$1" bash -c '
		set -euo pipefail
		cluster=$1 node=$2
		shift 2
		groups=$(cat /proc/self/cgroup)
		while IFS=: read -r _ controller path; do
			group=/sys/fs/cgroup/${controller:-unified}
			group=${group/name=/}
			[ -d "$group" ] || continue
			group+=${path%"/$cluster/$node"}
			group=${group%/}
			for part in "$cluster" "$node"; do
				mkdir -p "$group/$part"
				if [ "$controller" = cpuset ]; then # a new cpuset is empty and accepts no process
					for list in cpuset.cpus cpuset.mems; do cat "$group/$list" >"$group/$part/$list"; done
				fi
				group+=/$part
			done
			echo $$ >"$group/cgroup.procs"
		done <<<"$groups"
		exec nsenter "--net=/run/netns/$cluster-$node" \
			unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$@"
	' node "$name" "$1" "$here/node.sh" "$dir" "$1" "$bin"
}

unplug() { # NODE: kills its first process, which ends all of its processes and pods
	local pid child
	if pid=$(pid_of "$1"); then
		for child in $(cat "/proc/$pid/task/$pid/children" 2>/dev/null); do kill -KILL "$child" 2>/dev/null || true; done
	fi
	end "$1"
}

node_exists() { [ -d "$dir/nodes/$1" ] || die "there is no node '$1' in $dir"; }

# --- Commands

up() {
	local count=${1:-3} i
	check
	bin=$("$here/build.sh" cluster)
	mkdir -p "$dir"/{run,log,pki,nodes,volumes}
	chmod 0755 "$dir"
	echo "$bin" >"$dir/programs"
	network
	control_plane
	certificate kube-proxy /CN=system:kube-proxy
	access kube-proxy >"$dir/pki/kube-proxy.kubeconfig.new"
	# kube-proxy exits when its files are written, so replace the file only if it has changed.
	cmp -s "$dir/pki/kube-proxy.kubeconfig.new" "$dir/pki/kube-proxy.kubeconfig" ||
		mv "$dir/pki/kube-proxy.kubeconfig.new" "$dir/pki/kube-proxy.kubeconfig"
	for i in $(seq "$count"); do
		mkdir -p "$dir/nodes/n$i"/{lib,log,cni}
		cable "$i" "$count"
		running "n$i" || { configure "$i" && power "n$i"; }
	done
	for i in $(seq "$count"); do
		within 180 "node n$i" kubectl wait --for=condition=Ready "node/n$i" --timeout=1s
	done
	kubectl apply -f "$here/cluster.yaml" >/dev/null
	# kube-proxy had no permissions until now, and each node's instance can take a minute to retry.
	for i in $(seq "$count"); do
		within 180 "kube-proxy on n$i" answers "$name-n$i" "$first_service" 443
	done
	within 120 "DNS" kubectl -n kube-system rollout status deployment/coredns --timeout=5s
	echo "cluster $name: $count nodes, KUBECONFIG=$dir/kubeconfig inside network namespace $name; hack/k8s/cluster.sh run kubectl get pods -A"
}

# An interrupted "add" can leave a namespace without a node directory, so the namespaces are found by name.
delete_namespaces() {
	local space
	for space in "/run/netns/$name"-n[0-9] "/run/netns/$name"-n[0-9][0-9] "/run/netns/$name"; do
		[ ! -e "$space" ] || ip netns delete "${space##*/}"
	done
}

down() {
	local node group
	if [ ! -d "$dir/run" ]; then
		if [ -n "$(ip netns pids "$name" 2>/dev/null)" ]; then
			echo "cluster $name: not in $dir, but its network namespace is in use; set TMPDIR as it was for 'up'," \
				"or end the processes that 'ip netns pids $name' lists" >&2
			return 1
		fi
		delete_namespaces
		echo "cluster $name: not running"
		return 0
	fi
	for node in "$dir"/nodes/n*; do
		[ ! -d "$node" ] || unplug "$(basename "$node")"
	done
	end registry provisioner kube-scheduler kube-controller-manager kube-apiserver etcd
	delete_namespaces
	# Remove the cluster's cgroups, which are now empty, deepest first.
	while read -r group; do
		find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true
	done < <(find /sys/fs/cgroup -type d -name "$name" -prune 2>/dev/null)
	# Delete run/ last, so that an interrupted teardown can be repeated.
	find "$dir" -mindepth 1 -maxdepth 1 ! -name run -exec rm -rf {} +
	rm -rf "$dir"
	echo "cluster $name: deleted"
}

images() { # NODE ARGUMENT...: runs "ctr images" on a running node
	local pid
	pid=$(pid_of "$1")
	nsenter --target "$(awk '{ print $1 }' "/proc/$pid/task/$pid/children")" --mount -- \
		ctr --namespace k8s.io --address /run/containerd/containerd.sock images "${@:2}"
}

add() { # IMAGE NODE...
	local image=$1 node other
	shift
	for node; do
		[[ $node =~ ^n[1-5]?[0-9]$ && ! -d $dir/nodes/$node ]] || die "add: '$node' must be an unused name up to n59"
		mkdir -p "$dir/nodes/$node"/{lib,log,cni}
		cable "${node#n}" 0
		for other in "$dir"/nodes/n*; do
			other=${other##*/}
			[ "$other" != "$node" ] || continue
			route_pods "$name-$other" "${node#n}"
			route_pods "$name-$node" "${other#n}"
		done
		configure "${node#n}"
		echo 'registerWithTaints: [{key: felix.local/added, effect: NoSchedule}]' >>"$dir/nodes/$node/kubelet.yaml"
		power "$node"
	done
	for node; do
		within 180 "node $node" kubectl wait --for=condition=Ready "node/$node" --timeout=5s
		images n1 export - "$image" | images "$node" import - >/dev/null
		within 180 "kube-proxy on $node" answers "$name-$node" "$first_service" 443
		kubectl label node "$node" felix.local/added=true >/dev/null
	done
}

erase() { # NODE: leaves its Node object
	[[ $1 =~ ^n[0-9]+$ ]] || die "erase: '$1' is not a node name"
	unplug "$1"
	if [ -e "/run/netns/$name-$1" ]; then
		ip -n "$name" link delete "to-$1"
		ip netns delete "$name-$1"
	fi
	rm -rf "$dir/nodes/$1" "$dir/volumes/$1"
}

load() {
	local node tar
	for node in "$dir"/nodes/n*; do
		running "${node##*/}" || continue
		for tar; do
			# Open the file on the host, because the node has different mounts.
			images "${node##*/}" import - <"$tar" >/dev/null
		done
	done
}

command=${1:-}
[ $# -eq 0 ] || shift
case $command in
up | down) "$command" "$@" ;;
run | load | off | on | add | erase)
	[ -e "$dir/programs" ] || die "cluster $name is not running; start it with 'hack/k8s/cluster.sh up'"
	bin=$(cat "$dir/programs")
	[ $# -gt 0 ] || die "$command: missing argument"
	case $command in
	load | add | erase) "$command" "$@" ;;
	off) node_exists "$1" && unplug "$1" ;;
	on) node_exists "$1" && power "$1" ;;
	run) KUBECONFIG=$dir/kubeconfig PATH=$bin:$PATH exec "${inside[@]}" "$@" ;;
	esac
	;;
*)
	sed -n '2,14p' "$0" | cut -c 3- >&2
	exit 2
	;;
esac
