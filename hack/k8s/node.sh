#!/bin/bash
# The init process of a node, which cluster.sh starts inside the node's namespaces. It mounts the node's file systems,
# starts its daemons and exits when any of them does. Its exit kills every process on the node.
#
#   node.sh CLUSTER-DIR NODE BIN-DIR
set -euo pipefail
dir=$1 node=$2 bin=$3
mine=$dir/nodes/$node
export PATH=$bin:$PATH

hostname "$node"
# unshare has isolated these mounts from the host. The kubelet needs shared mounts to propagate volumes to pods.
mount --make-rshared /
mount --bind "$mine/lib" /var/lib
mount --bind "$mine/log" /var/log
mount -t tmpfs -o mode=0755 none /run
mkdir /run/lock

# Remount the cgroup hierarchies, so that the node's cgroups become their roots.
controllers=$(cut -d : -f 2 /proc/self/cgroup)
umount --recursive /sys/fs/cgroup
mount -t tmpfs -o mode=0755 none /sys/fs/cgroup
for c in $controllers; do
	mkdir -p "/sys/fs/cgroup/${c#name=}"
	case $c in
	name=*) mount -t cgroup -o "none,$c" cgroup "/sys/fs/cgroup/${c#name=}" ;;
	*) mount -t cgroup -o "$c" cgroup "/sys/fs/cgroup/$c" ;;
	esac
done
mkdir /sys/fs/cgroup/unified
mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified

# The kubelet requires these sysctl values. They are host-wide, so mount files over them instead of changing them.
mkdir /run/settings
while read -r setting value; do
	echo "$value" >"/run/settings/${setting//\//.}"
	mount --bind "/run/settings/${setting//\//.}" "/proc/sys/$setting"
done <<'END'
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
END

images() { ctr --namespace k8s.io --address /run/containerd/containerd.sock "$@"; }
containerd --config "$mine/containerd.toml" >>"$dir/log/$node-containerd.log" 2>&1 &
for _ in {1..300}; do
	! images version >/dev/null 2>&1 || break
	sleep 0.1
done
for tar in "$bin"/images/*.tar; do images images import "$tar"; done

address=$(ip -4 -o address show dev eth0 | sed -E 's#.* inet ([0-9.]+)/.*#\1#')
kubelet --config "$mine/kubelet.yaml" --kubeconfig "$mine/kubeconfig" --hostname-override "$node" --node-ip "$address" \
	--node-labels "topology.kubernetes.io/zone=zone-$node" >>"$dir/log/$node-kubelet.log" 2>&1 &
kube-proxy --config "$mine/kube-proxy.yaml" >>"$dir/log/$node-kube-proxy.log" 2>&1 &

trap 'exit 0' TERM INT
wait -n || true
echo "a daemon has ended, and the node ends with it"
