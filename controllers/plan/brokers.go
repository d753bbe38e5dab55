package plan

import (
	"net"
	"strconv"
	"strings"

	"felix.dev/felix/broker/admin"
)

// BrokerOf returns the broker that runs in a pod, or nil. It matches by advertised address and falls back to the node ID,
// because a node ID need not contain the pod's ordinal.
func BrokerOf(c *admin.ClusterStatus, pod string) *admin.ClusterBroker {
	if c == nil {
		return nil
	}
	set, _, ok := splitPodName(pod)
	if !ok {
		return nil
	}
	var found *admin.ClusterBroker
	for i := range c.Brokers {
		b := &c.Brokers[i]
		if podOf(b, set) == pod && (found == nil || b.Up && !found.Up) {
			found = b
		}
	}
	return found
}

// podOf returns the name of b's pod in the given StatefulSet, or "" if b runs elsewhere.
func podOf(b *admin.ClusterBroker, set string) string {
	for _, address := range []string{b.Peer, b.Client} {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			continue
		}
		label, _, _ := strings.Cut(host, ".")
		if s, _, ok := splitPodName(label); ok && s == set {
			return label
		}
	}
	if s, _, ok := splitPodName(b.Node); ok && s == set {
		return b.Node
	}
	return ""
}

func splitPodName(pod string) (set string, ordinal int32, ok bool) {
	i := strings.LastIndexByte(pod, '-')
	if i <= 0 {
		return "", 0, false
	}
	digits := pod[i+1:]
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != digits {
		return "", 0, false
	}
	return pod[:i], int32(n), true
}
