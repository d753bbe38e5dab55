package plan

import (
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// lostVolumeGrace is the minimum age of a pod before its lost volume is replaced. During this time, the volume's node
// may register again under the same name.
const lostVolumeGrace = time.Minute

// successorGrace is the time that an evacuated broker waits for a free node before it may share another broker's node.
const successorGrace = 5 * time.Minute

// replaceLostVolume deletes a PVC whose volume is permanently lost, and the pod that would wait for that volume
// forever. It replaces one PVC at a time, and only if checkDataSurvives finds that the other brokers have all the data.
func (v *view) replaceLostVolume() decision {
	for _, ordinal := range v.ordinals() {
		c, p := v.claim(ordinal), v.pods[ordinal]
		if c == nil || c.Lost == "" || p != nil && p.Ready {
			continue
		}
		return v.replaceClaim(c, p)
	}
	return decision{}
}

func (v *view) replaceClaim(c *Claim, p *Pod) decision {
	blocked := func(w Wait, cause string) decision {
		if v.isEvacuated(c) {
			cause = "other brokers have all its data; " + cause
		}
		w.Message = "PVC " + c.Name + " is lost (" + c.Lost + "); " + cause + w.Message
		lost := w.forCondition(v1alpha1.ConditionStorageReady)
		lost.Reason = v1alpha1.ReasonClaimLost
		return decision{waits: []Wait{w, lost}}
	}
	name := v.podName(c.Ordinal)
	switch {
	case p == nil:
		return blocked(waitFor(v1alpha1.ReasonWaitingForSync, "pod %s does not exist yet", name), "")
	case !p.Terminating.IsZero():
		return blocked(v.podTerminatingWait(p), "")
	case v.isEvacuated(c) && !v.SpareNode && v.Now.Sub(p.Created) < successorGrace:
		return blocked(waitFor(v1alpha1.ReasonRestoring, "pod %s waits until %s for a node without a broker", name, formatTime(p.Created.Add(successorGrace))), "")
	case v.Now.Sub(p.Created) < lostVolumeGrace:
		return blocked(waitFor(v1alpha1.ReasonRestoring, "pod %s waits until %s for the volume to reappear", name, formatTime(p.Created.Add(lostVolumeGrace))), "")
	case !p.Unplaced && p.Stuck == "" && !v.timedOut(p):
		return blocked(waitFor(v1alpha1.ReasonWaitingForSync, "pod %s is scheduled and may still start", name), "")
	}
	if w, ok := v.checkStop(stopDiscard, c.Ordinal); !ok {
		if v.isEvacuated(c) && !w.Stopped { // spare brokers may still be rebuilding its replicas
			return blocked(w, "")
		}
		w.Stopped = true
		return blocked(w, "automatic replacement could lose data. Run 'kubectl felix recover' for the options. Cause: ")
	}
	r := decision{exclusive: true}
	if !c.Terminating {
		r.addActions(DeleteClaim{Claim: c.Name, UID: c.UID, Why: c.Lost + "; every group has quorum without this broker"})
	}
	r.addActions(DeletePod{Pod: p.Name, UID: p.UID, Why: "its volume is lost"})
	w := waitFor(v1alpha1.ReasonRestoring, "replacing lost PVC %s (%s) and pod %s", c.Name, c.Lost, name)
	r.addWaits(w, w.forCondition(v1alpha1.ConditionStorageReady))
	return r
}
