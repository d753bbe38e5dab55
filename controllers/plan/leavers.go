package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// leavers finishes what a step down has begun: the broker whose pod is gone is taken out of the cluster, and then its
// claim goes, if claims of those that leave are to go. A broker is not removed before its pod is gone: it would join
// again by itself.
func (v *view) leavers() verdict {
	if _, ok := v.governed(); !ok {
		return verdict{} // the planners after this one say so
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
			r.do(Drain{Node: b.Node, Pod: v.podName(ordinal)}) // so that it is given nothing
		case b.Draining && v.stillHolds(b) == "":
			r.do(RemoveBroker{Node: b.Node, Pod: v.podName(ordinal)})
		default:
			continue // replicas are raised for it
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

// leaving is what is said of a pod that is beyond the replicas.
func (v *view) leaving(ordinal int32) Wait {
	if p := v.pods[ordinal]; !p.Terminating.IsZero() {
		return v.terminating(p)
	}
	return waitFor(v1alpha1.ReasonScalingDown, "waiting for pod %s to terminate", v.podName(ordinal))
}

// left says that nothing is left to do for those that have left.
func (v *view) left() bool { return len(v.beyond(v.replicas())) == 0 && len(v.gone()) == 0 }

// beyond are the ordinals of the pods from the given one on, in order.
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

// gone are the ordinals of brokers whose pods are beyond the replicas, and not there, the highest first.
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
