package decide

import (
	"fmt"
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// ForcedRecovery is a request to restart a cluster that has lost quorum from the volume of one surviving broker.
type ForcedRecovery struct {
	Loss
	Request v1alpha1.Recovery
}

// PlanForcedRecovery plans a recovery from the survivor pod. It returns a *Refusal unless quorum loss is confirmed, the
// survivor has its volume, and the FelixBroker is neither paused nor already recovering.
func PlanForcedRecovery(s *Snapshot, survivor string) (ForcedRecovery, error) {
	b, d := s.Broker, Diagnose(s)
	i := slices.IndexFunc(d.Brokers, func(p BrokerState) bool { return p.Pod == survivor })
	switch {
	case b.RecoveryPhase() == v1alpha1.OperationRunning:
		return ForcedRecovery{}, refuse("check that pod's log, and change spec.recovery.survivor if it cannot finish",
			"a forced recovery from %s is already in progress", b.Spec.Recovery.Survivor)
	case d.Verdict != MajorityDown && d.Verdict != MajorityLost:
		return ForcedRecovery{}, refuse("", "--survivor requires confirmed quorum loss: %s", d.Summary)
	case reportedReady(b):
		return ForcedRecovery{}, refuse("", "--survivor requires confirmed quorum loss: the operator reports %s/%s as Ready", b.Namespace, b.Name)
	case !b.HasStorage():
		return ForcedRecovery{}, refuse("run 'kubectl felix recover' for options", "%s/%s has no volumes", b.Namespace, b.Name)
	case stateOf(b) == v1alpha1.StatePaused:
		return ForcedRecovery{}, refuse("run 'kubectl felix resume' first", "%s/%s is paused", b.Namespace, b.Name)
	case i < 0:
		return ForcedRecovery{}, refuse("", "%s is not a pod of %s/%s", survivor, b.Namespace, b.Name)
	case !d.Brokers[i].hasData():
		return ForcedRecovery{}, refuse("", "%s has no data to recover from: %s", survivor, d.Brokers[i].Detail)
	}
	r := ForcedRecovery{Request: v1alpha1.Recovery{ClusterID: b.Status.ClusterID, Survivor: survivor, Attempt: 1}}
	if last := b.Spec.Recovery; last != nil {
		r.Request.Attempt += last.Attempt
	}
	r.Phrase = fmt.Sprintf("keep only the data of %s/%s", b.Namespace, survivor)
	r.Alternatives = append(s.harmlessOptions(d.Brokers), "a standby or a backup may be newer than "+survivor+": run 'kubectl felix recover' for the steps")
	r.Losses = []string{
		"Quorum records and stream changes that " + survivor + " has not received, even if they were acknowledged",
		"all records of Quorum shards that have no replica on " + survivor,
		"all Durable shards of other brokers, and all records of Memory streams",
		"token revocations and lifts that " + survivor + " has not received; repeat the recent ones",
	}
	for _, p := range slices.Delete(d.Brokers, i, i+1) {
		for _, shard := range s.Owned[p.Pod] {
			r.Losses = append(r.Losses, "shard "+shard+", which only "+p.Pod+" stores")
		}
		if p.hasData() {
			r.Losses = append(r.Losses, "the replicas of "+p.Pod+", whose volume still exists and may be newer: it is fenced, quarantines its data and rejoins empty")
		}
	}
	return r, nil
}

func (p BrokerState) hasData() bool { return p.Availability == Up || p.Availability == Down }

// Recovered reports whether the operator has completed the forced recovery request. It returns an error if the request
// can no longer complete.
func Recovered(b *v1alpha1.FelixBroker, request v1alpha1.Recovery) (progress string, done bool, err error) {
	switch phase := b.RecoveryPhase(); {
	case phase == "" || *b.Spec.Recovery != request:
		return "", false, refuse("check that the CRDs are up to date and that no GitOps tool reverts the field", "spec.recovery was removed or changed")
	case phase == v1alpha1.OperationPending:
		return "waiting for the operator", false, nil
	case phase == v1alpha1.OperationFailed:
		return "", false, refuse("", "%s", b.Status.Recovery.Message)
	default:
		return b.Status.Recovery.Message, phase == v1alpha1.OperationCompleted, nil
	}
}
