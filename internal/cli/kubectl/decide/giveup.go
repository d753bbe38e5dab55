package decide

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
)

// Loss describes an irreversible action: the data that it destroys and the phrase that confirms it.
type Loss struct {
	Losses []string
	Phrase string
	// Alternatives are the ways to keep or recover some of that data, for the user to consider first.
	Alternatives []string
}

// GiveUp is a plan to discard a broker's volume. The broker's PVC and pod are deleted, and the broker rejoins empty and
// copies replicated data from its peers. The operator discards a volume automatically only if no data would be lost.
type GiveUp struct {
	Loss
	Pod, Claim       string
	PodUID, ClaimUID types.UID // UIDs of the pod and the PVC; empty if that object does not exist
	TerminatingOn    string    // Kubernetes node of the pod if it is already terminating, otherwise empty
}

// PlanGiveUp plans to discard the volume of a pod's broker. It returns a *Refusal unless that broker is down and every
// Raft group in which it votes has a majority without it.
func PlanGiveUp(s *Snapshot, pod string) (GiveUp, error) {
	b := s.Broker
	n := ordinal(b, pod)
	switch {
	case !s.hasQuorum():
		return GiveUp{}, refuse("run 'kubectl felix recover' for options", "--give-up requires quorum to rebuild the volume, and %s/%s has no quorum or could not be queried", b.Namespace, b.Name)
	case n < 0:
		return GiveUp{}, refuse("", "%s is not a pod of %s/%s", pod, b.Namespace, b.Name)
	case !b.HasStorage():
		return GiveUp{}, refuse("delete the pod instead", "%s has no volume", pod)
	}
	m, err := Member(b, s.Cluster, pod)
	if err != nil {
		return GiveUp{}, err
	}
	if m.Up {
		return GiveUp{}, refuse("use 'kubectl felix drain' to move its data to other brokers", "%s is up: its volume is in use", pod)
	}
	if group, bad := groupDependingOn(s.Cluster, m.Node); bad {
		return GiveUp{}, refuse("bring another member of the group back first", "group %d has no quorum without %s", group, m.Node)
	}
	g := GiveUp{Pod: pod, Claim: desired.ClaimName(b, n)}
	if i := slices.IndexFunc(s.Pods, func(p corev1.Pod) bool { return p.Name == pod }); i >= 0 {
		g.PodUID = s.Pods[i].UID
		if s.Pods[i].DeletionTimestamp != nil {
			g.TerminatingOn = s.Pods[i].Spec.NodeName
		}
	}
	if i := slices.IndexFunc(s.Claims, func(c corev1.PersistentVolumeClaim) bool { return c.Name == g.Claim }); i >= 0 {
		g.ClaimUID = s.Claims[i].UID
	}
	g.Phrase = fmt.Sprintf("lose the volume of %s", pod)
	g.Losses = []string{"PVC " + g.Claim + " and its volume, unless the volume's reclaim policy is Retain"}
	sole := s.soleCopiesOf(m)
	if len(sole) == 0 {
		g.Losses = append(g.Losses, "no records: all data on this broker is replicated")
		return g, nil
	}
	g.Losses = append(g.Losses, sole...)
	g.Alternatives = []string{"bring back the node or volume of " + pod + ": that loses nothing", s.keepVolumeAdvice(pod), standbyAdvice(b), backupAdvice(b)}
	return g, nil
}

// soleCopiesOf describes the data that only the given broker may store.
func (s *Snapshot) soleCopiesOf(m *admin.ClusterBroker) (sole []string) {
	for _, shard := range s.Owned[m.Node] {
		sole = append(sole, "shard "+shard+", which only this broker stores")
	}
	if s.Owned == nil && m.Shards > 0 {
		sole = append(sole, fmt.Sprintf("%d shards that only this broker stores (their names could not be listed)", m.Shards))
	}
	if n := oldCopies(m); n > 0 {
		sole = append(sole, fmt.Sprintf("the old copies of %d moved shards, which may be the only intact ones", n))
	}
	return sole
}

// groupDependingOn returns a Raft group in which the given broker votes and the other live voters are no majority.
func groupDependingOn(c *admin.ClusterStatus, node string) (group uint32, needed bool) {
	for i := range c.Groups {
		voters, others, member := 0, 0, false
		for _, m := range c.Groups[i].Members {
			if !m.Voter {
				continue
			}
			voters++
			switch {
			case m.Node == node:
				member = true
			case m.Up:
				others++
			}
		}
		if member && others <= voters/2 {
			return c.Groups[i].Group, true
		}
	}
	return 0, false
}
