package plan

import (
	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// formatCordons is the format version that added cordoned brokers.
const formatCordons = 9

// inService reports whether b is neither draining nor cordoned.
func inService(b *admin.ClusterBroker) bool { return !b.Draining && !b.Cordoned }

// startEvacuation cordons c's broker, because its node may be uncordoned again. It drains the broker if the volume is to
// be replaced, or if the cluster does not support cordons.
func (v *view) startEvacuation(c *Claim) decision {
	if c.Replace || !v.supportsCordons() {
		return v.startDrain(c)
	}
	b := v.brokers[c.Ordinal]
	r := blockedOn(evacuationWait(c, soleCopiesWait(b)))
	r.addActions(Cordon{Node: b.Node, Pod: v.podName(c.Ordinal)})
	return r
}

func (v *view) supportsCordons() bool {
	f := v.Cluster.Format
	return f != nil && f.Finalized >= formatCordons && !v.CannotCordon
}

// replacesVolume reports whether c's evacuation ends with a new volume, instead of waiting for an eviction.
//
// The next evacuation needs this broker back in service. Waiting for the node's deletion could deadlock, because the
// other pod may be on the same node, or on a node that is drained first.
func (v *view) replacesVolume(c *Claim) bool {
	return c.Replace || v.isAbandoned(c) || len(v.claimsToEvacuate()) > 1 && v.SpareNode
}

// isDrainWithdrawn reports whether c's broker is draining although a cordon is enough. A stopped broker stays drained,
// because it could not take its replicas back.
func (v *view) isDrainWithdrawn(c *Claim) bool {
	return v.brokers[c.Ordinal].Draining && v.supportsCordons() && !v.replacesVolume(c) && v.isRunning(c.Ordinal)
}

func (v *view) startDrain(c *Claim) decision {
	b := v.brokers[c.Ordinal]
	r := blockedOn(evacuationWait(c, waitFor(v1alpha1.ReasonDraining, "draining broker %s", b.Node)))
	r.addActions(Drain{Node: b.Node, Pod: v.podName(c.Ordinal), Discards: v.discardedByDrain(b)})
	return r
}

func soleCopiesWait(b *admin.ClusterBroker) Wait {
	return waitFor(v1alpha1.ReasonDraining, "moving the data that has no other copy off broker %s", b.Node)
}

// checkMovesFinished reports whether c's broker has moved everything that its cordon or drain moves.
func (v *view) checkMovesFinished(c *Claim) (Wait, bool) {
	b := v.brokers[c.Ordinal]
	if w, blocked := blockedDrain(b, withdrawal(c)); blocked {
		return w, false
	}
	if b.Draining {
		return v.checkStop(stopRemove, c.Ordinal)
	}
	if v.ownsSoleCopies(b) {
		w := soleCopiesWait(b)
		for _, m := range v.Cluster.Moves {
			if m.From == b.Node && m.Problem != "" {
				w.Message += "; " + describeFailedMove(&m)
			}
		}
		return w, false
	}
	return v.checkStop(stopDrain, c.Ordinal)
}

// checkReplicasRedundant reports whether the cluster can lose the replicas that an evacuated broker still has.
func (v *view) checkReplicasRedundant(ordinal int32) (Wait, bool) {
	if b := v.brokers[ordinal]; b == nil || !b.Holds() {
		return Wait{}, true
	}
	if w, ok := v.checkStop(stopDrain, ordinal); !ok {
		return w, false
	}
	return v.checkDataSurvives(ordinal)
}
