package status

import (
	"cmp"
	"fmt"
	"strings"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// healthyCondition is True if all brokers are in sync and all groups are fully replicated. Otherwise it reports the
// most serious problem.
func healthyCondition(b *v1alpha1.FelixBroker, o *Observation, members []member) conditionState {
	if w, ok := waitOf(o.Waits, v1alpha1.ConditionHealthy); ok {
		return fromWait(w)
	}
	down, joining := namesInPhase(members, v1alpha1.PhaseDown), namesInPhase(members, v1alpha1.PhaseJoining)
	switch {
	case b.Spec.State == v1alpha1.StateHibernated && countReadyPods(o.Pods) == 0:
		return stateFalse(v1alpha1.ReasonHibernated, "the brokers are stopped for hibernation")
	case o.Cluster == nil && b.Status.ClusterID == "":
		return stateFalse(v1alpha1.ReasonBootstrapping, "the cluster is bootstrapping")
	case o.Cluster == nil && len(down) > 0:
		return stateFalse(v1alpha1.ReasonBrokerDown, withCause(abridgeNames(down)+": not ready, and no broker is reachable", o.Trouble))
	case o.Cluster == nil:
		return stateUnknown(withCause("no broker is reachable", o.Trouble))
	}
	r := replicationOf(o.Cluster)
	full, broken := diskProblems(members)
	impaired, unloaded := impairedShards(members), unloadedShards(members)
	switch {
	case len(r.quorumLost) > 0:
		return stateFalse(v1alpha1.ReasonQuorumLost, quorumLostMessage(r.quorumLost))
	case len(r.leaderless) > 0:
		return stateFalse(v1alpha1.ReasonLeaderless, describeGroups(r.leaderless)+": no leader")
	case len(full) > 0:
		return stateFalse(v1alpha1.ReasonDiskFull, abridgeNames(full)+": disk is full")
	case len(down) > 0:
		return stateFalse(v1alpha1.ReasonBrokerDown, abridgeNames(down)+": down or unreachable")
	case len(broken) > 0:
		return stateFalse(v1alpha1.ReasonBrokerDown, abridgeNames(broken))
	case len(impaired) > 0:
		return stateFalse(v1alpha1.ReasonShardUnavailable, impaired[0]+moreBrokersSuffix(len(impaired)-1))
	case len(unloaded) > 0:
		return stateFalse(v1alpha1.ReasonInsufficientMemory, unloaded[0]+moreBrokersSuffix(len(unloaded)-1)+
			"; raise the memory limit in spec.resources, or delete caches or streams that you no longer need")
	}
	if moving := append(namesInPhase(members, v1alpha1.PhaseDraining), namesInPhase(members, v1alpha1.PhaseDrained)...); len(moving) > 0 {
		return stateFalse(v1alpha1.ReasonDraining, abridgeNames(moving)+": cordoned, draining or awaiting removal from the cluster")
	}
	switch failing := failingTasks(members); {
	case len(joining) > 0:
		return stateFalse(v1alpha1.ReasonBrokerJoining, describeJoining(members, o.Cluster))
	case len(r.underReplicated) > 0:
		return stateFalse(v1alpha1.ReasonUnderReplicated, describeGroups(r.underReplicated)+": under-replicated")
	case len(failing) > 0:
		return stateFalse(v1alpha1.ReasonBackgroundFailing, failing[0]+moreBrokersSuffix(len(failing)-1))
	// Check lost streams and the budget last, so that these lasting states do not hide an ongoing failure.
	case len(o.Cluster.LostStreams) > 0:
		return stateFalse(v1alpha1.ReasonShardsLost, abridgeNames(o.Cluster.LostStreams)+
			": Durable shards were lost with a broker's volume; before you delete these streams, add shards to them or fail over, run 'kubectl felix recover', because the old volume, a standby or a backup may have their records")
	// This reason therefore implies that the brokers themselves are healthy.
	case o.Drains.lacksGuard():
		return budgetNotApplied(b, o.Drains)
	}
	return asExpected("all brokers are active and all groups are fully replicated")
}

// describeJoining lists the joining brokers that have no pod, and then those that are catching up.
func describeJoining(members []member, c *admin.ClusterStatus) string {
	var absent, behind, parts []string
	for _, p := range members {
		switch {
		case p.phase != v1alpha1.PhaseJoining:
		case p.pod == nil && p.broker == nil:
			absent = append(absent, p.name)
		default:
			behind = append(behind, p.name)
		}
	}
	if len(absent) > 0 {
		parts = append(parts, abridgeNames(absent)+": no pod yet")
	}
	if len(behind) > 0 {
		parts = append(parts, withCause(abridgeNames(behind)+": not in sync yet", replicaState(c)))
	}
	return strings.Join(parts, "; ")
}

// diskProblems returns the names of brokers with a full disk, and a message for each broker with another write error.
func diskProblems(members []member) (full, broken []string) {
	for _, p := range members {
		if p.broker == nil || p.broker.Facts == nil {
			continue
		}
		switch d := p.broker.Facts.Disk; {
		case d.Full:
			full = append(full, p.name)
		case d.Problem != "":
			broken = append(broken, p.name+" cannot write to disk: "+d.Problem)
		}
	}
	return full, broken
}

// impairedShards describes each broker that cannot serve some of its shards.
func impairedShards(members []member) (problems []string) {
	for _, p := range members {
		if p.broker == nil || p.broker.Facts == nil || p.broker.Facts.Shards == nil {
			continue
		}
		if s := p.broker.Facts.Shards; s.Unreadable+s.Poisoned > 0 {
			problems = append(problems, fmt.Sprintf("%s cannot serve %d of its shards: %s", p.name, s.Unreadable+s.Poisoned, s.Problem))
		}
	}
	return problems
}

// unloadedShards returns a message for each broker that lacks the memory for the state of some of its shards.
func unloadedShards(members []member) (problems []string) {
	for _, p := range members {
		if b := p.broker; b != nil && b.Facts != nil && b.Facts.Shards != nil && b.Facts.Shards.Unloaded > 0 {
			problems = append(problems, fmt.Sprintf("%s cannot load %d of its shards: %s", p.name, b.Facts.Shards.Unloaded, b.Facts.Shards.Problem))
		}
	}
	return problems
}

// failingTasks returns a message for each broker whose background work keeps failing. It omits the error, whose text can
// change with every attempt and would cause a status update each time.
func failingTasks(members []member) (problems []string) {
	for _, p := range members {
		if b := p.broker; b != nil && b.Facts != nil && len(b.Facts.Failing) > 0 {
			f := b.Facts.Failing[0]
			problems = append(problems, fmt.Sprintf("%s: %s keeps failing for %s (see the broker's log)", p.name, f.Task, f.Subject))
		}
	}
	return problems
}

// replicaState describes the first replica that reports a state such as a stall or a snapshot install, or returns "".
func replicaState(c *admin.ClusterStatus) string {
	for i := range c.Groups {
		for _, m := range c.Groups[i].Members {
			if m.State != "" {
				return fmt.Sprintf("group %d on %s: %s", c.Groups[i].Group, m.Node, m.State)
			}
		}
	}
	return ""
}

// udpBuffersCondition is True if the kernel granted the UDP buffer sizes that the brokers requested. A pod cannot raise
// the kernel's limits.
func udpBuffersCondition(b *v1alpha1.FelixBroker, o *Observation, members []member) conditionState {
	if b.Spec.State == v1alpha1.StateHibernated && len(o.Pods) == 0 {
		return stateFalse(v1alpha1.ReasonHibernated, "the brokers are stopped for hibernation")
	}
	reported := 0
	var small []string
	for _, p := range members {
		if p.broker == nil || p.broker.Facts == nil || p.broker.Facts.UDP.Wanted == 0 {
			continue
		}
		reported++
		if u := p.broker.Facts.UDP; !u.Sufficient() {
			small = append(small, fmt.Sprintf("%s has UDP buffers of %d bytes (receive) and %d bytes (send), but requested %d bytes each", p.name, u.Receive, u.Send, u.Wanted))
		}
	}
	switch {
	case len(small) > 0:
		return stateFalse(v1alpha1.ReasonKernelLimit, small[0]+moreBrokersSuffix(len(small)-1)+"; raise net.core.rmem_max and net.core.wmem_max on the nodes")
	case reported == 0:
		return stateUnknown("no broker has reported its UDP buffer sizes yet")
	}
	return asExpected("UDP socket buffers have the requested size")
}

func moreBrokersSuffix(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %d more brokers are affected", n)
}

func pausedCondition(b *v1alpha1.FelixBroker) conditionState {
	if b.Spec.State == v1alpha1.StatePaused {
		return stateTrue(v1alpha1.ReasonPaused, "spec.state is Paused, so the operator only updates the status and the PodDisruptionBudget")
	}
	return stateFalse(v1alpha1.ReasonReconciling, "reconciliation is active")
}

// fromProblems returns a False state that lists the ignored settings for a condition, or a True state if there are none.
func fromProblems(o *Observation, condition, okMessage string) conditionState {
	var reason string
	var messages []string
	for _, p := range o.Problems {
		if p.Condition != condition {
			continue
		}
		reason = cmp.Or(reason, p.Reason)
		messages = append(messages, p.Field+": "+p.Message)
	}
	for _, w := range o.Waits {
		if w.Condition == condition {
			reason, messages = cmp.Or(reason, w.Reason), append(messages, w.Message)
		}
	}
	if reason == "" {
		return asExpected(okMessage)
	}
	return stateFalse(reason, strings.Join(messages, "; "))
}
