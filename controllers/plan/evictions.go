package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// allowEvictions sets the fields of p from which the PodDisruptionBudget is built.
func (v *view) allowEvictions(p *Plan) {
	_, unsettled := v.unsettled()
	p.InSync = !unsettled && int(v.replicas()) == len(v.pods) && v.anyMayStop()
	p.UnreadyEvictable = v.unreadyEvictable()
	if _, ok := v.governed(); !ok || p.InSync || v.want.State != v1alpha1.StatePaused {
		return
	}
	for _, ordinal := range v.ordinals() {
		if b := v.brokers[ordinal]; b != nil && b.Draining && !b.Holds() {
			p.Drained = append(p.Drained, v.podName(ordinal))
		}
	}
}

// anyMayStop reports whether every group keeps its quorum, whichever broker is evicted. Being in sync is not enough:
// draining one of three brokers leaves groups with two voters.
func (v *view) anyMayStop() bool {
	draining := slices.ContainsFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool { return b.Draining })
	return !slices.ContainsFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool {
		// A drain in progress can remove a voter before the budget is updated again.
		return b.Draining && b.Holds() || len(withoutMajority(v.Cluster, b.Node, !draining)) > 0
	})
}

// unreadyEvictable reports whether exactly one pod is unready, and all groups have a quorum without it.
func (v *view) unreadyEvictable() bool {
	unready := slices.DeleteFunc(slices.Clone(v.Pods), func(p Pod) bool { return p.Ready })
	if len(unready) != 1 {
		return false
	}
	if _, bad := v.unsettled(unready[0].Ordinal); bad {
		return false
	}
	b := v.brokers[unready[0].Ordinal]
	if b == nil {
		return len(v.strangers) == 0
	}
	return len(withoutMajority(v.Cluster, b.Node, false)) == 0
}
