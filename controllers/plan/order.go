package plan

import (
	"cmp"
	"slices"
	"strings"
)

// restartOrder sorts pods by restartPriority, then by the number of groups they lead, fewest first. Ties are broken by
// descending ordinal, as in a standard StatefulSet rollout.
func (v *view) restartOrder(pods []*Pod) []*Pod {
	sorted := slices.Clone(pods)
	slices.SortStableFunc(sorted, func(a, b *Pod) int {
		return cmp.Or(cmp.Compare(v.restartPriority(a), v.restartPriority(b)), cmp.Compare(v.leaderCount(a), v.leaderCount(b)), cmp.Compare(b.Ordinal, a.Ordinal))
	})
	return sorted
}

// Restart priorities in a rolling update. Lower values restart first.
const (
	priorityUnhealthy = iota
	priorityUnreadable
	priorityUnloaded
	priorityNonVoter
	priorityVoter
	priorityLeader
	priorityMetadataLeader
)

func (v *view) restartPriority(p *Pod) int {
	b := v.brokers[p.Ordinal]
	switch {
	// Unhealthy pods restart first, even the metadata leader's pod, because no other pod may stop until they have
	// recovered.
	case !v.isHealthy(p):
		return priorityUnhealthy
	case !v.isFullyServing(p):
		return priorityUnreadable
	case v.unloadedShards(p) > 0:
		return priorityUnloaded
	case v.Cluster != nil && b != nil && b.Node == v.Cluster.Leader:
		return priorityMetadataLeader
	case b == nil:
		return priorityNonVoter
	case b.Leads > 0:
		return priorityLeader
	case b.Voter:
		return priorityVoter
	}
	return priorityNonVoter
}

func (v *view) leaderCount(p *Pod) int {
	if b := v.brokers[p.Ordinal]; b != nil {
		return b.Leads
	}
	return 0
}

func podNames(pods []*Pod) string {
	names := make([]string, len(pods))
	for i, p := range pods {
		names[i] = p.Name
	}
	return strings.Join(names, ", ")
}
