package plan

import (
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
)

// balanceInterval is the minimum time between two Balance actions.
const balanceInterval = time.Minute

// balanceLeaders requests leader balancing if the cluster is in sync and its leaders are unevenly distributed. Brokers also
// balance automatically, but too gradually after a rolling update.
func (v *view) balanceLeaders() decision {
	if _, bad := v.syncProblem(); bad || !v.leadersUnbalanced() || v.Now.Sub(v.Memory.Balanced) < balanceInterval {
		return decision{}
	}
	return decision{actions: []Action{Balance{}}}
}

// leadersUnbalanced reports whether the brokers' leader counts differ by more than one and some group can move to its
// preferred leader. Without the second condition, a request that changes nothing would be repeated forever.
func (v *view) leadersUnbalanced() bool {
	least, most := -1, 0
	for i := range v.Cluster.Brokers {
		b := &v.Cluster.Brokers[i]
		if b.Draining {
			continue
		}
		if least < 0 || b.Leads < least {
			least = b.Leads
		}
		most = max(most, b.Leads)
	}
	return most-max(least, 0) > 1 && slices.ContainsFunc(v.Cluster.Groups, func(g admin.ClusterGroup) bool {
		return g.Group != 0 && len(g.Target) > 0 && g.Leader != g.Target[0] && canLead(&g, g.Target[0])
	})
}
