package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// syncProblem returns the most serious reason why the cluster is not fully in sync, ignoring the pods with the given
// ordinals. It returns false if all other pods exist, are ready and are in sync.
func (v *view) syncProblem(except ...int32) (Wait, bool) {
	if w, ok := v.checkMetadataGroup(); !ok {
		// Naming the failed pod is more useful than reporting that the cluster is unavailable.
		if pod, bad := v.worstPodProblem(except); bad {
			return pod, true
		}
		return w, true
	}
	if w, bad := v.worstPodProblem(except); bad {
		return w, true
	}
	for i := range v.Cluster.Groups {
		if g := &v.Cluster.Groups[i]; g.Leader == "" && !g.Pending && !v.soleVoterIn(g, except) {
			return waitFor(v1alpha1.ReasonLeaderless, "group %d has no leader", g.Group), true
		}
	}
	for i := range v.Cluster.Brokers {
		b := &v.Cluster.Brokers[i]
		pod := podOf(b, v.Name)
		_, ordinal, ok := splitPodName(pod)
		if slices.Contains(v.unmatchedNodes, b.Node) {
			if !b.Up || !b.InSync {
				return stalledWait(v1alpha1.ReasonBrokerDown, "broker %s is down or out of sync and matches no pod of this StatefulSet; start it on its disk if you can, because removing it from the cluster loses the shards that only it stores",
					b.Node), true
			}
			continue
		}
		// A broker outside the replica count needs no pod once it is drained. Until then, it must be up and in sync.
		if ok && ordinal >= v.replicas() && !slices.Contains(except, ordinal) && (b.Holds() || !b.Draining) && (!b.Up || !b.InSync) {
			return waitFor(v1alpha1.ReasonBrokerDown, "broker %s is a cluster member, but its pod %s is missing", b.Node, pod), true
		}
	}
	return Wait{}, false
}

// soleVoterIn reports whether g has a single voter and that voter runs in one of the given pods. No other broker can
// lead such a group.
func (v *view) soleVoterIn(g *admin.ClusterGroup, ordinals []int32) bool {
	if _, voters := votersUp(g); voters != 1 {
		return false
	}
	return slices.ContainsFunc(g.Members, func(m admin.ClusterMember) bool {
		p := v.podOfNode(m.Node)
		return m.Voter && p != nil && slices.Contains(ordinals, p.Ordinal)
	})
}

// worstPodProblem returns the most serious problem of any pod whose ordinal is not in except.
func (v *view) worstPodProblem(except []int32) (Wait, bool) {
	var found Wait
	rank := 0
	for _, ordinal := range v.ordinals() {
		if slices.Contains(except, ordinal) {
			continue
		}
		w, bad := v.podProblem(ordinal)
		if !bad {
			continue
		}
		if r := severity(w); r > rank {
			found, rank = w, r
		}
	}
	return found, rank > 0
}

func severity(w Wait) int {
	switch {
	case w.Stopped:
		return 3
	case w.Reason == v1alpha1.ReasonTerminating:
		return 2
	}
	return 1
}

// podProblem returns the problem of the given pod or of its broker, or false if both are healthy.
func (v *view) podProblem(ordinal int32) (Wait, bool) {
	p := v.pods[ordinal]
	name := v.podName(ordinal)
	if p == nil {
		return waitFor(v.startingReason(), "pod %s does not exist yet", name), true
	}
	if !p.Terminating.IsZero() {
		return v.podTerminatingWait(p), true
	}
	if p.Stuck != "" {
		return stalledWait(v1alpha1.ReasonBrokerNotRecovering, "pod %s cannot run: %s", name, p.Stuck), true
	}
	cause := v.unhealthyReason(p)
	if cause == "" {
		return Wait{}, false
	}
	if v.timedOut(p) {
		return stalledWait(v1alpha1.ReasonBrokerNotRecovering, "pod %s has been unhealthy since %s, longer than perBrokerTimeout (%s): %s",
			name, formatTime(v.unhealthySince(p)), v.want.PerBrokerTimeout, cause), true
	}
	return waitFor(v.startingReason(), "pod %s: %s", name, cause), true
}

func (v *view) startingReason() string {
	if v.ClusterID == "" && v.Cluster == nil {
		return v1alpha1.ReasonCreating
	}
	return v1alpha1.ReasonWaitingForSync
}

// unhealthyReason explains why a running pod is not in sync, or returns "" if it is. If no broker is reachable, only the
// pod's readiness is considered.
func (v *view) unhealthyReason(p *Pod) string {
	b := v.brokers[p.Ordinal]
	switch {
	case !p.Ready && (b == nil || !b.Up || b.InSync):
		return "not ready yet"
	case v.Cluster == nil:
		return ""
	case b == nil:
		return "its broker has not joined the cluster yet"
	case !b.Up:
		return "broker " + b.Node + " is unreachable from its peers: " + b.Trouble
	case !b.InSync:
		return "broker " + b.Node + " is not in sync: " + strings.Join(b.Because, "; ")
	// The broker may have sent this report before it opened its shards, so the report cannot show that they are
	// readable.
	case b.Facts != nil && b.Facts.Shards != nil && !b.Facts.Ready:
		return "broker " + b.Node + " has not reported the state of its shards yet"
	}
	return ""
}

// unreadableShards reports whether the broker with the given ordinal has shards that it cannot open or read.
func (v *view) unreadableShards(ordinal int32) (Wait, bool) {
	b := v.brokers[ordinal]
	if b == nil || !b.Up || b.Facts == nil || b.Facts.Shards == nil || b.Facts.Shards.Unreadable == 0 {
		return Wait{}, false
	}
	return stalledWait(v1alpha1.ReasonShardUnavailable, "pod %s cannot read %d of its shards: %s",
		v.podName(ordinal), b.Facts.Shards.Unreadable, b.Facts.Shards.Problem), true
}

func (v *view) firstUnreadableShards() (Wait, bool) {
	for _, ordinal := range v.ordinals() {
		if w, bad := v.unreadableShards(ordinal); bad {
			return w, true
		}
	}
	return Wait{}, false
}

// isFullyServing reports whether a pod is healthy and its broker can read all its shards.
func (v *view) isFullyServing(p *Pod) bool {
	_, bad := v.unreadableShards(p.Ordinal)
	return !bad && v.isHealthy(p)
}

// timedOut reports whether a pod has been unhealthy for longer than PerBrokerTimeout.
func (v *view) timedOut(p *Pod) bool { return v.Now.Sub(v.unhealthySince(p)) > v.want.PerBrokerTimeout }

// unhealthySince returns when a pod became unready or was first seen out of sync, or v.Now if that is not recorded.
func (v *view) unhealthySince(p *Pod) time.Time {
	if !p.Ready {
		return p.Since
	}
	if since, ok := v.Memory.Lagging[p.UID]; ok {
		return since
	}
	return v.Now
}

// terminationSlack is how long a pod may outlive its grace period before it is reported as stuck.
const terminationSlack = time.Minute

// podTerminatingWait returns the Wait for a terminating pod. The operator never force-deletes a pod, because only a user
// can confirm that its containers have stopped on an unreachable node.
func (v *view) podTerminatingWait(p *Pod) Wait {
	if v.Now.Sub(p.Terminating) <= terminationSlack {
		return waitFor(v1alpha1.ReasonTerminating, "pod %s is shutting down", p.Name)
	}
	hint := "the pod is not assigned to a node"
	if p.Host != "" {
		hint = fmt.Sprintf("check node %s, and delete its Node object if the node is permanently lost; keep its local disks, which may have the only copy of a shard", p.Host)
	}
	return stalledWait(v1alpha1.ReasonTerminating, "pod %s is still terminating after its grace period ended at %s: %s", p.Name, formatTime(p.Terminating), hint)
}

func (v *view) isHealthy(p *Pod) bool {
	_, bad := v.podProblem(p.Ordinal)
	return !bad
}

// formatTime formats t as an absolute time. A relative time would change the status message in every reconcile.
func formatTime(t time.Time) string { return t.UTC().Format("15:04:05 UTC on January 2") }

// groupsLosingMajority returns the groups that would lose their majority without node. If exemptSingle is set, it omits groups
// configured with one replica, which are unavailable during any restart of that replica.
func groupsLosingMajority(c *admin.ClusterStatus, node string, exemptSingle bool) []uint32 {
	var lost []uint32
	for i := range c.Groups {
		g := &c.Groups[i]
		voters, others, votes := 0, 0, false
		for k := range g.Members {
			m := &g.Members[k]
			if !m.Voter {
				continue
			}
			voters++
			switch {
			case m.Node == node:
				votes = true
			case m.Up && m.CaughtUp && m.State == "":
				others++
			}
		}
		exempt := exemptSingle && voters == 1 && len(g.Target) == 1
		if votes && others < voters/2+1 && !exempt {
			lost = append(lost, g.Group)
		}
	}
	return lost
}
