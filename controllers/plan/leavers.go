package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// finishScaleDown removes a broker from the cluster after its pod is deleted, and then deletes its PVC if DeleteScaled is
// set. A broker that was removed while its pod still ran would rejoin automatically.
func (v *view) leavers() verdict {
	if _, ok := v.governed(); !ok {
		return verdict{} // later planners report the problem
	}
	var r verdict
	if beyond := v.beyond(v.replicas()); len(beyond) > 0 {
		r.say(v.leaving(beyond[0]))
		return r
	}
	for _, ordinal := range v.gone() {
		b := v.brokers[ordinal]
		switch {
		case !b.Draining && !b.Holds():
			r.do(Drain{Node: b.Node, Pod: v.podName(ordinal)}) // prevents new assignments to the broker
		case b.Draining && v.stillHolds(b) == "":
			r.do(RemoveBroker{Node: b.Node, Pod: v.podName(ordinal)})
		default:
			continue // scaleUp restores its pod
		}
		r.busy = true
		r.say(waitFor(v1alpha1.ReasonScalingDown, "removing scaled-down broker %s from the cluster", b.Node))
		return r
	}
	if !v.want.DeleteScaled || v.want.State == v1alpha1.StateHibernated {
		return r
	}
	for i := range v.Claims {
		c := &v.Claims[i]
		if c.Drained && !c.Terminating && c.Ordinal >= max(v.replicas(), v.want.Replicas) && v.pods[c.Ordinal] == nil && v.brokers[c.Ordinal] == nil {
			r.do(DeleteClaim{Claim: c.Name, UID: c.UID, Why: "its broker was drained and removed"})
		}
	}
	return r
}

// surplusPodWait returns the Wait for a pod whose ordinal is outside the replica count.
func (v *view) leaving(ordinal int32) Wait {
	if p := v.pods[ordinal]; !p.Terminating.IsZero() {
		return v.terminating(p)
	}
	return waitFor(v1alpha1.ReasonScalingDown, "waiting for pod %s to terminate", v.podName(ordinal))
}

// scaleDownFinished reports whether no pod or cluster member remains outside the replica count.
func (v *view) left() bool { return len(v.beyond(v.replicas())) == 0 && len(v.gone()) == 0 }

// podsFrom returns, in ascending order, the ordinals of existing pods that are at least from.
func (v *view) beyond(from int32) []int32 {
	var beyond []int32
	for ordinal := range v.pods {
		if ordinal >= from {
			beyond = append(beyond, ordinal)
		}
	}
	slices.Sort(beyond)
	return beyond
}

// scaledDownMembers returns, in descending order, the ordinals of cluster members that are outside the replica count and
// have no pod.
func (v *view) gone() []int32 {
	var gone []int32
	for ordinal := range v.brokers {
		if ordinal >= v.replicas() && v.pods[ordinal] == nil {
			gone = append(gone, ordinal)
		}
	}
	slices.Sort(gone)
	slices.Reverse(gone)
	return gone
}
