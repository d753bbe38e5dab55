package decide

import (
	"fmt"
	"strings"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/steering"
)

// Drain returns a *Refusal if a broker must not be drained manually. Unless the FelixBroker is paused, the operator
// reverts the drain of any broker whose ordinal is below the desired replica count. Such a drain is allowed only if the
// pause parameter is true. Drain then returns pauseFirst, and the caller must pause the FelixBroker.
func Drain(b *v1alpha1.FelixBroker, m *admin.ClusterBroker, pause bool) (pauseFirst bool, err error) {
	pod := PodOf(b, m.Node)
	switch state := stateOf(b); {
	case b.IsRelay():
		return false, refuse("", "cannot drain %s/%s: it is a relay pool and stores no data", b.Namespace, b.Name)
	case state == v1alpha1.StatePaused, ordinal(b, pod) >= Replicas(b):
		return false, nil
	case pause:
		return true, nil
	}
	return false, refuse(
		fmt.Sprintf("use --pause to pause reconciliation, or lower spec.replicas (kubectl scale felixbroker %s) to remove the broker with the highest ordinal", b.Name),
		"the operator would revert the drain of %s, because %s is one of the %d desired brokers", m.Node, pod, Replicas(b))
}

// Drained reports whether a drain has finished, and otherwise describes the remaining work.
func Drained(c *admin.ClusterStatus, node string) (progress string, done bool) {
	for i := range c.Brokers {
		m := &c.Brokers[i]
		if m.Node != node {
			continue
		}
		if !m.Holds() {
			return "", true
		}
		return node + " still has " + describeAssignments(m) + drainObstacles(c, node), false
	}
	return "", true // the broker has left the cluster
}

func describeAssignments(m *admin.ClusterBroker) string {
	var parts []string
	for _, h := range []struct {
		n         int
		one, many string
	}{{m.Replicas, "replica", "replicas"}, {m.Leads, "leadership", "leaderships"}, {m.Shards, "shard", "shards"}} {
		switch {
		case h.n == 1:
			parts = append(parts, "1 "+h.one)
		case h.n > 1:
			parts = append(parts, fmt.Sprintf("%d %s", h.n, h.many))
		}
	}
	if m.Voter {
		parts = append(parts, "a vote in the metadata group")
	}
	return strings.Join(parts, ", ")
}

// drainObstacles lists the first few blocked moves, pending group changes and failed shard moves of a draining broker.
func drainObstacles(c *admin.ClusterStatus, node string) string {
	const limit = 3
	var obstacles []string
	for i := range c.Brokers {
		if c.Brokers[i].Node == node {
			obstacles = append(obstacles, c.Brokers[i].DrainBlocked...)
		}
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		for _, m := range g.Members {
			if m.Node == node && g.Next != "" {
				obstacles = append(obstacles, fmt.Sprintf("group %d: %s", g.Group, g.Next))
			}
		}
	}
	for _, m := range c.Moves {
		if m.From == node && m.Problem != "" {
			obstacles = append(obstacles, steering.Shard(m.Name, m.Shard)+": "+m.Problem)
		}
	}
	if len(obstacles) == 0 {
		return ""
	}
	return "; " + strings.Join(obstacles[:min(limit, len(obstacles))], "; ")
}
