package plan

import (
	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// hibernate stops all brokers, the metadata leader last. It transfers metadata leadership to pod 0 if possible, stops the
// other pods, and then stops pod 0. The brokers remain cluster members, and scaleUp restarts them all at once.
func (v *view) hibernate() verdict {
	have := v.replicas()
	if have == 0 {
		return v.stopping(0)
	}
	if w, ok := v.checkStop(stopAll, anyPod); !ok {
		return waiting(w)
	}
	r := verdict{busy: true}
	progress := waitFor(v1alpha1.ReasonHibernating, "stopping all brokers for hibernation")
	if v.want.StorageSize == nil {
		progress.Message += "; their in-memory data will be lost"
	}
	if have == 1 {
		if others := v.stopping(1); others.busy {
			return others
		}
		r.do(SetReplicas{From: have, To: 0, Why: "spec.state is Hibernated and all other brokers have stopped"})
		r.say(progress)
		return r
	}
	r.say(progress)
	if a, ok := v.leadFromFirst(); ok {
		r.do(a)
		return r
	}
	r.do(SetReplicas{From: have, To: 1, Why: "spec.state is Hibernated"})
	return r
}

// awaitTermination waits until no pod with an ordinal of at least from exists.
func (v *view) stopping(from int32) verdict {
	beyond := v.beyond(from)
	if len(beyond) == 0 {
		return verdict{}
	}
	p := v.pods[beyond[0]]
	if p.Terminating.IsZero() {
		return waiting(waitFor(v1alpha1.ReasonHibernating, "waiting for pod %s to terminate", p.Name))
	}
	w := v.terminating(p)
	if !w.Stopped {
		w.Reason = v1alpha1.ReasonHibernating
	}
	return waiting(w)
}

// transferMetadataToFirst returns the action that transfers metadata leadership to the broker in pod 0. It returns false if
// that broker already leads or cannot lead, in which case hibernation proceeds without a transfer.
func (v *view) leadFromFirst() (Action, bool) {
	if _, ok := v.governed(); !ok {
		return nil, false
	}
	first, leader := v.brokers[0], v.podOfNode(v.Cluster.Leader)
	if first == nil || leader == nil || first.Node == v.Cluster.Leader || !v.stays(first.Node) {
		return nil, false
	}
	if v.clockRank(first.Node) > v.clockRank(v.Cluster.Leader) {
		return nil, false
	}
	if since, ok := v.Memory.Transferred[leader.UID]; ok && v.Now.Sub(since) > transferTimeout {
		return nil, false
	}
	for i := range v.Cluster.Groups {
		if g := &v.Cluster.Groups[i]; g.Group == 0 && fitMember(g, first.Node) {
			return TransferLeaders{Node: v.Cluster.Leader, Pod: leader.Name, UID: leader.UID, Transfers: []Transfer{{Group: 0, To: first.Node}}}, true
		}
	}
	return nil, false
}

// canLead reports whether node is currently eligible to lead g.
func fitMember(g *admin.ClusterGroup, node string) bool {
	for i := range g.Members {
		if m := &g.Members[i]; m.Node == node {
			return m.Voter && m.Up && m.CaughtUp && m.State == ""
		}
	}
	return false
}
