package plan

import (
	"cmp"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
)

// transferTimeout limits how long leadership transfers are retried before a broker is stopped anyway. A broker also
// transfers leadership at shutdown, and a failing transfer must not block a rolling update.
const transferTimeout = 20 * time.Second

// transferExpiry is how long Memory.Transferred keeps the entry of a pod that was not stopped after all. A later
// restart of that pod then gets a full transferTimeout.
const transferExpiry = 5 * time.Minute

// transferLeaders returns the action that moves b's leaderships to other brokers. It returns false if b leads no group, no
// successor is eligible or transferTimeout has expired.
func (v *view) transferLeaders(p *Pod, b *admin.ClusterBroker) (Action, bool) {
	if since, ok := v.Memory.Transferred[p.UID]; ok && v.Now.Sub(since) > transferTimeout {
		return nil, false
	}
	leaderCounts := make(map[string]int)
	for i := range v.Cluster.Brokers {
		leaderCounts[v.Cluster.Brokers[i].Node] = v.Cluster.Brokers[i].Leads
	}
	a := TransferLeaders{Node: b.Node, Pod: p.Name, UID: p.UID}
	for i := range v.Cluster.Groups {
		g := &v.Cluster.Groups[i]
		if g.Leader != b.Node {
			continue
		}
		if to, ok := v.successor(g, b.Node, leaderCounts); ok {
			leaderCounts[to]++
			a.Transfers = append(a.Transfers, Transfer{Group: g.Group, To: to})
		}
	}
	// Transfer the metadata group last, because its leader reports the status of all other groups.
	slices.SortStableFunc(a.Transfers, func(x, y Transfer) int { return cmp.Compare(y.Group, x.Group) })
	return a, len(a.Transfers) > 0
}

// successor returns the caught-up voter that should replace g's current leader. It prefers a broker without a clock
// problem, then a broker that needs no restart, then the broker that leads the fewest groups.
func (v *view) successor(g *admin.ClusterGroup, from string, leaderCounts map[string]int) (string, bool) {
	var candidates []string
	for i := range g.Members {
		if m := &g.Members[i]; m.Node != from && m.Voter && m.Up && m.CaughtUp && m.State == "" && v.inService(m.Node) {
			candidates = append(candidates, m.Node)
		}
	}
	if len(candidates) == 0 {
		return "", false
	}
	return slices.MinFunc(candidates, func(x, y string) int {
		return cmp.Or(
			cmp.Compare(v.clockRank(x), v.clockRank(y)), cmp.Compare(v.restartRank(x), v.restartRank(y)),
			cmp.Compare(leaderCounts[x], leaderCounts[y]), cmp.Compare(x, y),
		)
	}), true
}

// inService reports whether a broker is up, is not draining, and runs in a ready pod that is not terminating.
func (v *view) inService(node string) bool {
	i := slices.IndexFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node })
	p := v.podOfNode(node)
	return i >= 0 && v.Cluster.Brokers[i].Up && !v.Cluster.Brokers[i].Draining && p != nil && p.Ready && p.Terminating.IsZero()
}

// restartRank returns 1 for a broker that still has to be restarted, and otherwise 0.
func (v *view) restartRank(node string) int {
	if p := v.podOfNode(node); p != nil && p.Revision == v.StatefulSet.UpdateRevision {
		return 0
	}
	return 1
}

// clockRank returns 1 for a broker with a clock problem, and otherwise 0. A leader whose clock is right refuses to
// transfer a group to a broker whose clock is wrong.
func (v *view) clockRank(node string) int {
	if slices.ContainsFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node && b.ClockProblem != "" }) {
		return 1
	}
	return 0
}
