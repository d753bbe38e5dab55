package plan

import (
	"slices"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// lostVolumeGrace is how long a pod waits for a lost volume, because a node may register again under the same name.
const lostVolumeGrace = time.Minute

// restore replaces a claim whose volume is gone for good, with its pod, which would else wait for it for ever. It does
// so for one at a time, and only if nothing is lost by it: every group has its majority without this broker, and no
// shard is only there.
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
	if w, ok := v.survives(c.Ordinal); !ok {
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

// survives says whether nothing is lost when what the broker of an ordinal has on its disk is; if not, why. It must not
// be up: one that runs is asked whether it may stop.
func (v *view) survives(ordinal int32) (Wait, bool) {
	if w, ok := v.governed(); !ok {
		return w, false
	}
	// The others must have everything: what is given back to this broker comes from them.
	if w, bad := v.unsettled(ordinal); bad {
		return w, false
	}
	b := v.brokers[ordinal]
	if b == nil {
		if len(v.strangers) > 0 {
			return stopped(v1alpha1.ReasonBrokerDown, "the pod may belong to one of these brokers, which could not be matched to a pod: %v", v.strangers), false
		}
		return Wait{}, true // it is no member: nobody counts on it
	}
	if b.Shards > 0 {
		return stopped(v1alpha1.ReasonBrokerDown, "%d shards are stored only on broker %s", b.Shards, b.Node), false
	}
	if lost := withoutMajority(v.Cluster, b.Node, false); len(lost) > 0 {
		return stopped(v1alpha1.ReasonAtQuorumEdge, "without broker %s, groups %v have no quorum", b.Node, lost), false
	}
	// A broker may be the target of a group without being a member yet: then others are, and they have it.
	for i := range v.Cluster.Moves {
		if m := &v.Cluster.Moves[i]; slices.Contains([]string{m.From, m.To}, b.Node) {
			return waitFor(v1alpha1.ReasonDraining, "shard %d of %s is being moved from or to broker %s", m.Shard, m.Name, b.Node), false
		}
	}
	return Wait{}, true
}
