package plan

import (
	"fmt"
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// view combines the observed and desired states and matches pods with brokers. It is immutable.
type view struct {
	Observed

	want Desired
	pods map[int32]*Pod
	// brokers maps pod ordinals to cluster members, whether or not the pod exists. unmatchedNodes lists the node IDs of members
	// that belong to no pod of the StatefulSet.
	brokers        map[int32]*admin.ClusterBroker
	unmatchedNodes []string
	// guardsNodes is the result of mustGuardNodes, or false without a StatefulSet.
	guardsNodes bool
}

func newView(o Observed, d Desired) *view {
	v := &view{Observed: o, want: d, pods: make(map[int32]*Pod), brokers: make(map[int32]*admin.ClusterBroker)}
	for i := range o.Pods {
		v.pods[o.Pods[i].Ordinal] = &o.Pods[i]
	}
	v.guardsNodes = o.StatefulSet != nil && v.mustGuardNodes()
	if o.Cluster == nil {
		return v
	}
	for i := range o.Cluster.Brokers {
		b := &o.Cluster.Brokers[i]
		pod := podOf(b, o.Name)
		_, ordinal, ok := splitPodName(pod)
		if !ok || BrokerOf(o.Cluster, pod) != b {
			v.unmatchedNodes = append(v.unmatchedNodes, b.Node)
			continue
		}
		v.brokers[ordinal] = b
	}
	return v
}

func (v *view) replicas() int32 { return v.StatefulSet.Replicas }

func (v *view) podName(ordinal int32) string { return fmt.Sprintf("%s-%d", v.Name, ordinal) }

func (v *view) claim(ordinal int32) *Claim {
	i := slices.IndexFunc(v.Claims, func(c Claim) bool { return c.Ordinal == ordinal })
	if i < 0 {
		return nil
	}
	return &v.Claims[i]
}

// ordinals returns the ordinals within the StatefulSet's replica count, whether or not their pods exist.
func (v *view) ordinals() []int32 {
	all := make([]int32, v.replicas())
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

func (v *view) podOfNode(node string) *Pod {
	for ordinal, b := range v.brokers {
		if b.Node == node {
			return v.pods[ordinal]
		}
	}
	return nil
}

// checkMetadataGroup reports whether the expected cluster is reachable and can commit metadata changes. If not, the
// Wait explains why.
func (v *view) checkMetadataGroup() (Wait, bool) {
	switch {
	case v.Cluster == nil && v.ClusterID == "":
		return waitFor(v1alpha1.ReasonBootstrapping, "the cluster is bootstrapping and no broker is reachable yet"), false
	case v.Cluster == nil:
		return waitFor(v1alpha1.ReasonNoBroker, "no broker is reachable"), false
	case v.ClusterID != "" && v.Cluster.Cluster != "" && v.Cluster.Cluster != v.ClusterID && v.want.StorageSize != nil:
		return stalledWait(v1alpha1.ReasonForeignCluster, "brokers report cluster ID %s, expected %s; cluster operations are suspended",
			v.Cluster.Cluster, v.ClusterID), false
	case v.Cluster.Problem == "":
		return Wait{}, true
	}
	for i := range v.Cluster.Groups {
		if g := &v.Cluster.Groups[i]; g.Group == 0 {
			if up, voters := votersUp(g); voters > 0 && up < voters/2+1 {
				return stalledWait(v1alpha1.ReasonQuorumLost,
					"the metadata group has lost quorum: %d of %d voters are reachable (%s); bring the unavailable brokers back, because the operator does not force a new quorum",
					up, voters, v.Cluster.Problem), false
			}
		}
	}
	return waitFor(v1alpha1.ReasonLeaderless, "the cluster cannot commit metadata changes: %s", v.Cluster.Problem), false
}

func votersUp(g *admin.ClusterGroup) (up, voters int) {
	for i := range g.Members {
		if m := &g.Members[i]; m.Voter {
			voters++
			if m.Up {
				up++
			}
		}
	}
	return up, voters
}

// waitFor returns a Progressing Wait that resolves automatically.
func waitFor(reason, format string, args ...any) Wait {
	return Wait{Condition: v1alpha1.ConditionProgressing, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// stalledWait returns a Progressing Wait that requires intervention.
func stalledWait(reason, format string, args ...any) Wait {
	w := waitFor(reason, format, args...)
	w.Stopped = true
	return w
}

func (w Wait) forCondition(condition string) Wait {
	w.Condition = condition
	return w
}
