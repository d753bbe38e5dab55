package plan

import (
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// lostVolumeGrace is how long a pod waits for a lost volume, because a node may register again under the same name.
const lostVolumeGrace = time.Minute

// replaceLostVolume deletes a PVC whose volume is permanently lost, and the pod that would wait for it forever. It replaces
// one PVC at a time, and only if every group has a majority without the broker and no shard is stored only there.
func (v *view) restore() verdict {
	for _, ordinal := range v.ordinals() {
		c, p := v.claim(ordinal), v.pods[ordinal]
		if c == nil || c.Lost == "" || p != nil && p.Ready {
			continue
		}
		return v.replaceClaim(c, p)
	}
	return verdict{}
}

func (v *view) replaceClaim(c *Claim, p *Pod) verdict {
	blocked := func(w Wait, why string) verdict {
		w.Message = "PVC " + c.Name + " is lost (" + c.Lost + "); " + why + w.Message
		lost := w.about(v1alpha1.ConditionStorageReady)
		lost.Reason = v1alpha1.ReasonClaimLost
		return verdict{waits: []Wait{w, lost}}
	}
	name := v.podName(c.Ordinal)
	switch {
	case p == nil:
		return blocked(waitFor(v1alpha1.ReasonWaitingForSync, "pod %s does not exist yet", name), "")
	case !p.Terminating.IsZero():
		return blocked(v.terminating(p), "")
	case v.Now.Sub(p.Created) < lostVolumeGrace:
		return blocked(waitFor(v1alpha1.ReasonRestoring, "pod %s waits until %s for the volume to reappear", name, clockTime(p.Created.Add(lostVolumeGrace))), "")
	case !p.Unplaced && p.Stuck == "" && !v.late(p):
		return blocked(waitFor(v1alpha1.ReasonWaitingForSync, "pod %s is scheduled and may still start", name), "")
	}
	if w, ok := v.checkStop(stopDiscard, c.Ordinal); !ok {
		w.Stopped = true
		return blocked(w, "automatic replacement could lose data. Run 'kubectl felix recover' for the options. Cause: ")
	}
	r := verdict{busy: true}
	if !c.Terminating {
		r.do(DeleteClaim{Claim: c.Name, UID: c.UID, Why: c.Lost + "; every group has quorum without this broker"})
	}
	r.do(DeletePod{Pod: p.Name, UID: p.UID, Why: "its volume is lost"})
	w := waitFor(v1alpha1.ReasonRestoring, "replacing lost PVC %s (%s) and pod %s", c.Name, c.Lost, name)
	r.say(w, w.about(v1alpha1.ConditionStorageReady))
	return r
}
