package plan

import (
	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// hibernate stops all brokers, the metadata leader last. It transfers metadata leadership to pod 0 if possible, stops the
// other pods, and then stops pod 0. The brokers remain cluster members, and scaleUp restarts them all at once.
func (v *view) hibernate() decision {
	current := v.replicas()
	if current == 0 {
		return v.awaitTermination(0)
	}
	if w, ok := v.checkStop(stopAll, anyPod); !ok {
		return blockedOn(w)
	}
	r := decision{exclusive: true}
	progress := waitFor(v1alpha1.ReasonHibernating, "stopping all brokers for hibernation")
	if v.want.StorageSize == nil {
		progress.Message += "; their in-memory data will be lost"
	}
	if current == 1 {
		if others := v.awaitTermination(1); others.exclusive {
			return others
		}
		r.addActions(SetReplicas{From: current, To: 0, Why: "spec.state is Hibernated and all other brokers have stopped"})
		r.addWaits(progress)
		return r
	}
	r.addWaits(progress)
	if a, ok := v.transferMetadataToPodZero(); ok {
		r.addActions(a)
		return r
	}
	r.addActions(SetReplicas{From: current, To: 1, Why: "spec.state is Hibernated"})
	return r
}

// awaitTermination blocks later planners while any pod with the given ordinal or a higher one exists.
func (v *view) awaitTermination(from int32) decision {
	surplus := v.podsFrom(from)
	if len(surplus) == 0 {
		return decision{}
	}
	p := v.pods[surplus[0]]
	if p.Terminating.IsZero() {
		return blockedOn(waitFor(v1alpha1.ReasonHibernating, "waiting for pod %s to terminate", p.Name))
	}
	w := v.podTerminatingWait(p)
	if !w.Stopped {
		w.Reason = v1alpha1.ReasonHibernating
	}
	return blockedOn(w)
}

// transferMetadataToPodZero returns the action that transfers metadata leadership to the broker in pod 0. It returns
// false if that broker already leads or cannot lead, or after transferTimeout. Hibernation then skips the transfer.
func (v *view) transferMetadataToPodZero() (Action, bool) {
	if _, ok := v.checkMetadataGroup(); !ok {
		return nil, false
	}
	first, leader := v.brokers[0], v.podOfNode(v.Cluster.Leader)
	if first == nil || leader == nil || first.Node == v.Cluster.Leader || !v.inService(first.Node) {
		return nil, false
	}
	if v.clockRank(first.Node) > v.clockRank(v.Cluster.Leader) {
		return nil, false
	}
	if since, ok := v.Memory.Transferred[leader.UID]; ok && v.Now.Sub(since) > transferTimeout {
		return nil, false
	}
	for i := range v.Cluster.Groups {
		if g := &v.Cluster.Groups[i]; g.Group == 0 && canLead(g, first.Node) {
			return TransferLeaders{Node: v.Cluster.Leader, Pod: leader.Name, UID: leader.UID, Transfers: []Transfer{{Group: 0, To: first.Node}}}, true
		}
	}
	return nil, false
}

func canLead(g *admin.ClusterGroup, node string) bool {
	for i := range g.Members {
		if m := &g.Members[i]; m.Node == node {
			return m.Voter && m.Up && m.CaughtUp && m.State == ""
		}
	}
	return false
}
