package plan

import (
	"fmt"

	"felix.dev/felix/api/v1alpha1"
)

// create plans the creation of a missing StatefulSet. The replica count covers every existing pod, because the StatefulSet
// controller would immediately delete surplus pods, drained or not.
func (v *view) create() Plan {
	n := v.want.Replicas
	_, start := v.checkStart(maxReplicas)
	if start = start && v.want.State != v1alpha1.StateHibernated; !start {
		n = 0
	}
	why := ""
	for ordinal, p := range v.pods {
		if p.Terminating.IsZero() && ordinal >= n {
			n, why = ordinal+1, "pod "+p.Name+" still exists"
		}
	}
	if start {
		if need, who := v.needed(0); need > n {
			n, why = need, who
		}
	}
	reason := v1alpha1.ReasonCreating
	if v.ClusterID != "" {
		reason = v1alpha1.ReasonRestoring
	}
	return Plan{
		Replicas: n, Actions: []Action{SetReplicas{To: n, Why: why}},
		Waits: []Wait{waitFor(reason, "creating the StatefulSet with %d pods", n)},
	}
}

// scaleUp raises the replica count to the desired value in one step, regardless of other operations, because new pods
// disrupt no broker. It also reverts an external scale-down of the StatefulSet.
func (v *view) grow() verdict {
	n, have := v.want.Replicas, v.replicas()
	why := ""
	if need, who := v.needed(have); need > n {
		n, why = need, who
	}
	if n <= have {
		return verdict{}
	}
	if w, ok := v.checkStart(n); !ok {
		return waiting(w)
	}
	r := verdict{busy: true}
	r.do(v.unmark(n)...)
	r.do(SetReplicas{From: have, To: n, Why: why})
	reason := v1alpha1.ReasonScalingUp
	if have == 0 {
		reason = v1alpha1.ReasonWaking
	}
	r.say(waitFor(reason, "scaling from %d to %d pods", have, n))
	return r
}

// maxReplicas is the largest replica count that a spec allows.
const maxReplicas = 99

// requiredReplicas returns the replica count at which every undrained broker has a pod, or 0 if from is sufficient. A
// broker whose pod was removed by an external scale-down is thereby restarted and then drained normally.
func (v *view) needed(from int32) (n int32, who string) {
	if _, ok := v.governed(); !ok {
		return 0, ""
	}
	for ordinal, b := range v.brokers {
		if ordinal >= max(from, n) && ordinal < maxReplicas && b.Holds() {
			n, who = ordinal+1, fmt.Sprintf("broker %s has no pod but still has replicas, leader or voter roles, or shards", b.Node)
		}
	}
	return n, who
}

// undrain returns draining brokers within the desired replica count to service, which cancels a scale-down.
func (v *view) undrain() verdict {
	if _, ok := v.governed(); !ok {
		return verdict{}
	}
	stay := v.want.Replicas
	if v.tooFew() {
		stay = v.replicas() // the scale-down is rejected
	}
	var r verdict
	r.do(v.unmark(stay)...)
	for _, ordinal := range v.ordinals() {
		b := v.brokers[ordinal]
		if b == nil || !b.Draining || ordinal >= stay {
			continue
		}
		r.do(Undrain{Node: b.Node, Pod: v.podName(ordinal)})
		r.say(waitFor(v1alpha1.ReasonScalingUp, "returning broker %s to service because no scale-down is removing it", b.Node))
	}
	return r
}

// unmarkClaims returns the actions that clear AnnotationDrained from PVCs with ordinals below retained.
func (v *view) unmark(stay int32) []Action {
	var actions []Action
	for i := range v.Claims {
		if c := &v.Claims[i]; c.Drained && c.Ordinal < stay && !c.Terminating {
			actions = append(actions, MarkClaim{Claim: c.Name, UID: c.UID, Drained: false})
		}
	}
	return actions
}

// belowMinReplicas reports whether the desired replica count is too low for the replication factor or the voter count.
func (v *view) tooFew() bool { return v.want.Replicas < v.want.floor() }
