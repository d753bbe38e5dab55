package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// changeQuorum applies the desired replication factor and number of metadata voters. An increase waits for a scale-up to
// provide enough brokers. A decrease precedes the scale-down.
func (v *view) quorum() verdict {
	if _, ok := v.governed(); !ok {
		return verdict{}
	}
	has, want := int32(v.Cluster.Replicas), v.want.ReplicationFactor
	votes, wantVotes := int32(v.Cluster.Voters), v.want.Voters
	var set SetQuorum
	if has > 0 && want > 0 && has != want {
		set.Replicas = want
	}
	if votes > 0 && wantVotes > votes { // the voter count can only increase
		set.Voters = wantVotes
	}
	if set == (SetQuorum{}) {
		if g, extra := v.surplus(); extra {
			return waiting(waitFor(v1alpha1.ReasonChangingQuorum, "waiting for group %d to remove surplus voters", g))
		}
		return verdict{}
	}
	if need, there := max(set.Replicas, set.Voters), v.active(); there < need {
		w := waitFor(v1alpha1.ReasonInsufficientBrokers, "replication factor %d and %d metadata voters require %d brokers, but only %d are active",
			want, wantVotes, need, there)
		return waiting(w, w.about(v1alpha1.ConditionScaleSafe))
	}
	if w, bad := v.unsettled(); bad {
		return waiting(w)
	}
	return verdict{
		actions: []Action{set},
		waits: []Wait{waitFor(v1alpha1.ReasonChangingQuorum, "changing from replication factor %d with %d metadata voters to replication factor %d with %d metadata voters",
			has, votes, want, max(votes, wantVotes))},
		busy: true,
	}
}

// groupWithSurplusVoter returns a group that has a voter outside its target set. It ignores voters on draining brokers,
// which the drain removes.
func (v *view) surplus() (uint32, bool) {
	for i := range v.Cluster.Groups {
		g := &v.Cluster.Groups[i]
		for k := range g.Members {
			if m := &g.Members[k]; m.Voter && !slices.Contains(g.Target, m.Node) && !v.drains(m.Node) {
				return g.Group, true
			}
		}
	}
	return 0, false
}

func (v *view) drains(node string) bool {
	return slices.ContainsFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node && b.Draining })
}

// activeBrokers returns the number of brokers that are up, in sync and not draining.
func (v *view) active() int32 {
	var n int32
	for i := range v.Cluster.Brokers {
		if b := &v.Cluster.Brokers[i]; b.Up && b.InSync && !b.Draining {
			n++
		}
	}
	return n
}
