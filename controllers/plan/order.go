package plan

import (
	"cmp"
	"slices"
	"strings"
)

// restartOrder sorts pods by restartPriority, then by the number of groups they lead, fewest first. Ties are broken by
// descending ordinal, as in a standard StatefulSet rollout.
func (v *view) order(pods []*Pod) []*Pod {
	sorted := slices.Clone(pods)
	slices.SortStableFunc(sorted, func(a, b *Pod) int {
		return cmp.Or(cmp.Compare(v.turn(a), v.turn(b)), cmp.Compare(v.leads(a), v.leads(b)), cmp.Compare(b.Ordinal, a.Ordinal))
	})
	return sorted
}

// Restart priorities in a rolling update. Lower values restart first.
const (
	turnBroken = iota
	turnUnreadable
	turnNonVoter
	turnVoter
	turnLeader
	turnMetadataLeader
)

func (v *view) turn(p *Pod) int {
	b := v.brokers[p.Ordinal]
	switch {
	case !v.healthy(p): // even the metadata leader, because no other pod may stop before it has recovered
		return turnBroken
	case !v.working(p):
		return turnUnreadable
	case v.Cluster != nil && b != nil && b.Node == v.Cluster.Leader:
		return turnMetadataLeader
	case b == nil:
		return turnNonVoter
	case b.Leads > 0:
		return turnLeader
	case b.Voter:
		return turnVoter
	}
	return turnNonVoter
}

func (v *view) leads(p *Pod) int {
	if b := v.brokers[p.Ordinal]; b != nil {
		return b.Leads
	}
	return 0
}

// podNames returns a comma-separated list of the pods' names.
func podNames(pods []*Pod) string {
	names := make([]string, len(pods))
	for i, p := range pods {
		names[i] = p.Name
	}
	return strings.Join(names, ", ")
}
