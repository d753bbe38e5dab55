package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// finishScaleDown removes a broker from the cluster after the broker's pod is deleted, and then deletes the PVC if
// DeleteScaled is set. The pod must be deleted first, because a running broker would rejoin automatically.
func (v *view) finishScaleDown() decision {
	if _, ok := v.checkMetadataGroup(); !ok {
		return decision{} // later planners report that the metadata group is unavailable
	}
	var r decision
	if surplus := v.podsFrom(v.replicas()); len(surplus) > 0 {
		r.addWaits(v.surplusPodWait(surplus[0]))
		return r
	}
	for _, ordinal := range v.scaledDownMembers() {
		b := v.brokers[ordinal]
		switch {
		case !b.Draining && !b.Holds():
			// Mark the empty broker as draining, so that nothing is assigned to it before its removal.
			r.addActions(Drain{Node: b.Node, Pod: v.podName(ordinal)})
		case b.Draining && v.drainRemainder(b) == "":
			r.addActions(RemoveBroker{Node: b.Node, Pod: v.podName(ordinal)})
		default:
			continue // the broker still has data or roles, so scaleUp recreates its pod
		}
		r.exclusive = true
		r.addWaits(waitFor(v1alpha1.ReasonScalingDown, "removing scaled-down broker %s from the cluster", b.Node))
		return r
	}
	if !v.want.DeleteScaled || v.want.State == v1alpha1.StateHibernated {
		return r
	}
	for i := range v.Claims {
		c := &v.Claims[i]
		if c.Drained && !c.Terminating && c.Ordinal >= max(v.replicas(), v.want.Replicas) && v.pods[c.Ordinal] == nil && v.brokers[c.Ordinal] == nil {
			r.addActions(DeleteClaim{Claim: c.Name, UID: c.UID, Why: "its broker was drained and removed"})
		}
	}
	return r
}

// surplusPodWait returns the Wait for a pod whose ordinal is outside the replica count.
func (v *view) surplusPodWait(ordinal int32) Wait {
	if p := v.pods[ordinal]; !p.Terminating.IsZero() {
		return v.podTerminatingWait(p)
	}
	return waitFor(v1alpha1.ReasonScalingDown, "waiting for pod %s to terminate", v.podName(ordinal))
}

// scaleDownFinished reports whether no pod or cluster member remains outside the replica count.
func (v *view) scaleDownFinished() bool {
	return len(v.podsFrom(v.replicas())) == 0 && len(v.scaledDownMembers()) == 0
}

// podsFrom returns, in ascending order, the ordinals of existing pods with the given ordinal or a higher one.
func (v *view) podsFrom(from int32) []int32 {
	var surplus []int32
	for ordinal := range v.pods {
		if ordinal >= from {
			surplus = append(surplus, ordinal)
		}
	}
	slices.Sort(surplus)
	return surplus
}

// scaledDownMembers returns, in descending order, the ordinals of cluster members that are outside the replica count and
// have no pod.
func (v *view) scaledDownMembers() []int32 {
	var ordinals []int32
	for ordinal := range v.brokers {
		if ordinal >= v.replicas() && v.pods[ordinal] == nil {
			ordinals = append(ordinals, ordinal)
		}
	}
	slices.Sort(ordinals)
	slices.Reverse(ordinals)
	return ordinals
}
