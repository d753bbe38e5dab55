package plan

import (
	"fmt"
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// view is what there is and what is wanted, with pods and brokers matched. It is never changed.
type view struct {
	Observed

	want Desired
	pods map[int32]*Pod
	// brokers are those of the cluster that are in a pod of the StatefulSet, by the pod's ordinal, whether the pod is
	// there or not. strangers are in none.
	brokers   map[int32]*admin.ClusterBroker
	strangers []string
}

func look(o Observed, d Desired) *view {
	v := &view{Observed: o, want: d, pods: make(map[int32]*Pod), brokers: make(map[int32]*admin.ClusterBroker)}
	for i := range o.Pods {
		v.pods[o.Pods[i].Ordinal] = &o.Pods[i]
	}
	if o.Cluster == nil {
		return v
	}
	for i := range o.Cluster.Brokers {
		b := &o.Cluster.Brokers[i]
		pod := podOf(b, o.Name)
		_, ordinal, ok := splitPod(pod)
		if !ok || BrokerOf(o.Cluster, pod) != b {
			v.strangers = append(v.strangers, b.Node)
			continue
		}
		v.brokers[ordinal] = b
	}
	return v
}

// replicas is what the StatefulSet has.
func (v *view) replicas() int32 { return v.StatefulSet.Replicas }

// podName is the name of the pod with an ordinal.
func (v *view) podName(ordinal int32) string { return fmt.Sprintf("%s-%d", v.Name, ordinal) }

// claim is that of the pod with an ordinal, or nil.
func (v *view) claim(ordinal int32) *Claim {
	i := slices.IndexFunc(v.Claims, func(c Claim) bool { return c.Ordinal == ordinal })
	if i < 0 {
		return nil
	}
	return &v.Claims[i]
}

// ordinals are those of the pods that there should be now.
func (v *view) ordinals() []int32 {
	all := make([]int32, v.replicas())
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// podOfNode is the pod that a node of the cluster is in, or nil.
func (v *view) podOfNode(node string) *Pod {
	for ordinal, b := range v.brokers {
		if b.Node == node {
			return v.pods[ordinal]
		}
	}
	return nil
}

// governed says whether the cluster can decide anything; if not, why.
func (v *view) governed() (Wait, bool) {
	switch {
	case v.Cluster == nil && v.ClusterID == "":
		return waitFor(v1alpha1.ReasonBootstrapping, "the cluster is bootstrapping and no broker is reachable yet"), false
	case v.Cluster == nil:
		return waitFor(v1alpha1.ReasonNoBroker, "no broker is reachable"), false
	case v.ClusterID != "" && v.Cluster.Cluster != "" && v.Cluster.Cluster != v.ClusterID && v.want.StorageSize != nil:
		return stopped(v1alpha1.ReasonForeignCluster, "brokers report cluster ID %s, expected %s; cluster operations are suspended",
			v.Cluster.Cluster, v.ClusterID), false
	case v.Cluster.Problem == "":
		return Wait{}, true
	}
	for i := range v.Cluster.Groups {
		if g := &v.Cluster.Groups[i]; g.Group == 0 {
			if up, voters := votersUp(g); voters > 0 && up < voters/2+1 {
				return stopped(v1alpha1.ReasonQuorumLost,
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

// waitFor is a Wait that goes on by itself, about Progressing.
func waitFor(reason, format string, args ...any) Wait {
	return Wait{Condition: v1alpha1.ConditionProgressing, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// stopped is a Wait that does not, about Progressing.
func stopped(reason, format string, args ...any) Wait {
	w := waitFor(reason, format, args...)
	w.Stopped = true
	return w
}

// about is the same Wait for another condition.
func (w Wait) about(condition string) Wait {
	w.Condition = condition
	return w
}
