package plan

import (
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
)

// balanceInterval is the minimum time between leader balancing requests.
const balanceInterval = time.Minute

// balance has leaders go where they belong, when they are piled up somewhere and nothing else is going on. Brokers do so
// by themselves, only more gently; after a roll it is wanted sooner.
func (v *view) balance() verdict {
	if _, bad := v.unsettled(); bad || !v.lopsided() || v.Now.Sub(v.Memory.Balanced) < balanceInterval {
		return verdict{}
	}
	return verdict{actions: []Action{Balance{}}}
}

// lopsided says that brokers lead numbers of groups that differ by more than one, and that a group could be led by who
// should: else asking would change nothing, and would be done again and again.
func (v *view) lopsided() bool {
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
		return g.Group != 0 && len(g.Target) > 0 && g.Leader != g.Target[0] && fitMember(&g, g.Target[0])
	})
}
