package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// evacuate moves data off a volume whose node is cordoned or whose replacement was requested, one broker at a time.
// It cordons or drains the broker and sets AnnotationDrained on the PVC. The pod may then be evicted and the PVC replaced. undrain
// ends the evacuation once its cause has disappeared and the broker runs.
func (v *view) evacuate() decision {
	if _, ok := v.checkMetadataGroup(); !ok {
		return decision{}
	}
	if c := v.currentEvacuation(); c != nil {
		if v.isDrainWithdrawn(c) {
			return v.startEvacuation(c)
		}
		r := v.continueEvacuation(c)
		// No healthy broker restarts while groups lose voters, but roll must be able to repair a failed one.
		_, unhealthy := v.worstPodProblem(nil)
		_, unreadable := v.firstUnreadableShards()
		r.exclusive = len(r.actions) > 0 || !unhealthy && !unreadable
		return r
	}
	if v.replicas() > v.retainedReplicas() || !v.scaleDownFinished() {
		return decision{} // a scale-down finishes first
	}
	var r decision
	for _, c := range v.claimsToEvacuate() {
		w, ok := v.checkEvacuation(c)
		if !ok {
			r.addWaits(evacuationWait(c, w))
			continue
		}
		return v.startEvacuation(c)
	}
	return r
}

// claimsToEvacuate returns the PVCs whose data must move to other brokers, by ordinal.
func (v *view) claimsToEvacuate() (claims []*Claim) {
	for ordinal := range min(v.replicas(), v.retainedReplicas()) {
		c := v.claim(ordinal)
		if c != nil && v.brokers[ordinal] != nil && (c.Replace || v.guardsNodes && c.Cordoned != "" || v.isAbandoned(c)) {
			claims = append(claims, c)
		}
	}
	return claims
}

// currentEvacuation returns the PVC whose evacuation has started, or nil.
func (v *view) currentEvacuation() *Claim {
	for _, c := range v.claimsToEvacuate() {
		if !inService(v.brokers[c.Ordinal]) {
			return c
		}
	}
	return nil
}

// isEvacuated reports whether c is proven to store no sole copy. The annotation records that the
// broker had no old copies of shards left, which the broker cannot report once it has stopped.
func (v *view) isEvacuated(c *Claim) bool {
	b := v.brokers[c.Ordinal]
	return c.Drained && b != nil && !inService(b) && !v.hasSoleCopies(b)
}

// isAbandoned reports whether c is evacuated and its broker cannot be expected to start on it again.
func (v *view) isAbandoned(c *Claim) bool {
	if !v.isEvacuated(c) {
		return false
	}
	p := v.pods[c.Ordinal]
	gone := c.Lost != "" || c.NodeRecreated && c.Cordoned == ""
	// Without a free node, the new volume would tie the broker to another broker's node.
	hasNode := v.SpareNode || c.NodeRecreated && p != nil && p.Host != ""
	return c.Terminating || gone && hasNode && !v.isRunning(c.Ordinal)
}

// isRunning reports whether a member is up in a ready pod that is not terminating.
func (v *view) isRunning(ordinal int32) bool {
	p := v.pods[ordinal]
	return p != nil && p.Ready && p.Terminating.IsZero() && v.brokers[ordinal].Up
}

// staysDrained reports whether undrain must skip a broker. An evacuated broker that has stopped may return with
// another volume, and a shard that was assigned to it in between would count as lost.
func (v *view) staysDrained(ordinal int32) bool {
	b := v.brokers[ordinal]
	if b == nil || inService(b) || v.want.StorageSize == nil {
		return false
	}
	if c := v.currentEvacuation(); c != nil && c.Ordinal == ordinal {
		return true
	}
	c := v.claim(ordinal)
	evacuated := !b.Holds() || b.Cordoned && !v.hasSoleCopies(b) || c != nil && v.isEvacuated(c)
	return ordinal < v.replicas() && evacuated && !v.isRunning(ordinal)
}

// checkEvacuation reports whether the evacuation of c may start.
func (v *view) checkEvacuation(c *Claim) (Wait, bool) {
	if w, ok := v.checkScheduled(c); !ok {
		return w, false
	}
	if v.isSingleBroker() {
		return stalledWait(v1alpha1.ReasonDrainBlocked, "no other broker can receive its data; raise spec.replicas, or %s", withdrawal(c)), false
	}
	if w, ok := v.checkNewVolume(c); c.Replace && !ok {
		return w, false
	}
	if w, bad := v.podProblem(c.Ordinal); bad {
		return w, false
	}
	if w, ok := v.checkStop(stopDrain, c.Ordinal); !ok {
		return w, false
	}
	if lost := v.Cluster.LostStreams; len(lost) > 0 { // a drain never finishes while the broker owns a lost shard
		return stalledWait(v1alpha1.ReasonDrainBlocked, "lost shards cannot be moved; run 'kubectl felix recover' to look for a surviving copy before you delete their streams: %s", abridgeNames(lost)), false
	}
	return v.checkReplicasRestored()
}

// checkScheduled reports whether c's pod can run to send its data, or needs the node uncordoned first.
func (v *view) checkScheduled(c *Claim) (Wait, bool) {
	p := v.pods[c.Ordinal]
	if p != nil && p.Unplaced && c.Cordoned != "" {
		return stalledWait(v1alpha1.ReasonDrainBlocked, "pod %s stopped before its data had moved; do not delete the node, but uncordon it and drain it again once the pod is ready", p.Name), false
	}
	if slices.Contains(v.deadPods(v.outdatedPods()), p) {
		return v.checkCordon(stopReplace, c.Ordinal)
	}
	return Wait{}, true
}

// checkReplicasRestored reports whether the cluster has recovered from the previous evacuation. Being in sync is not
// enough, because a broker that has just returned to service has no replicas assigned yet.
func (v *view) checkReplicasRestored() (Wait, bool) {
	if i := slices.IndexFunc(v.Cluster.Brokers, func(b admin.ClusterBroker) bool { return !inService(&b) }); i >= 0 {
		return waitFor(v1alpha1.ReasonWaitingForSync, "waiting for broker %s to return to service", v.Cluster.Brokers[i].Node), false
	}
	for i := range v.Cluster.Groups {
		g, want := &v.Cluster.Groups[i], v.Cluster.Replicas
		if g.Group == 0 {
			want = v.Cluster.Voters
		}
		if up, _ := votersUp(g); up < min(want, len(v.Cluster.Brokers)) && !g.Pending {
			return waitFor(v1alpha1.ReasonWaitingForSync, "waiting for group %d to have %d voters", g.Group, want), false
		}
	}
	return Wait{}, true
}

// checkNewVolume reports whether a volume with the desired class and size can replace c.
func (v *view) checkNewVolume(c *Claim) (Wait, bool) {
	if v.MissingClass != "" {
		return stalledWait(v1alpha1.ReasonDrainBlocked, "StorageClass %s does not exist; correct spec.storage.storageClassName, or %s", v.MissingClass, withdrawal(c)), false
	}
	size := v.want.StorageSize
	if c.Exceeds(*size) && !FitsVolume(v.brokers[c.Ordinal], size.Value()) {
		return stalledWait(v1alpha1.ReasonDrainBlocked, "its data does not fit in %s; raise spec.storage.size, or %s", size.String(), withdrawal(c)), false
	}
	if c.Replace && c.Expandable && c.Lost == "" && !c.Capacity.IsZero() && c.Requested.Cmp(*size) < 0 {
		// A quota that refuses the expansion would also refuse the new PVC.
		return waitFor(v1alpha1.ReasonDraining, "waiting for Kubernetes to accept the size %s", size.String()), false
	}
	if v.claimTemplateOutdated() || !v.StatefulSet.Synced {
		return waitFor(v1alpha1.ReasonDraining, "waiting for the StatefulSet to be updated"), false
	}
	return Wait{}, true
}

// FitsVolume reports whether a broker's data leaves a fifth of a volume of size bytes free, for the Raft log and for
// growth. For a release that does not report the size of its data, it uses the disk's usage.
func FitsVolume(b *admin.ClusterBroker, size int64) bool {
	var stored int64
	switch {
	case b.Usage != nil:
		stored = b.Usage.StoredBytes
	case b.Facts != nil:
		stored = b.Facts.Disk.Total - b.Facts.Disk.Free
	}
	return stored <= size-size/5
}

func (v *view) continueEvacuation(c *Claim) decision {
	report := func(w Wait, actions ...Action) decision {
		return decision{actions: actions, waits: []Wait{evacuationWait(c, w)}}
	}
	pod := v.podName(c.Ordinal)
	if !v.isEvacuated(c) {
		if w, ok := v.checkEmptied(c); !ok {
			return report(w)
		}
		return report(waitFor(v1alpha1.ReasonDraining, "other brokers have all durable data of pod %s", pod), MarkClaim{Claim: c.Name, UID: c.UID, Drained: true})
	}
	switch {
	case v.replacesVolume(c):
	case len(v.claimsToEvacuate()) > 1:
		return report(stalledWait(v1alpha1.ReasonDrainBlocked,
			"pod %s is evacuated, but has no free node to move to, and other pods wait for it; add a node, uncordon this one, or run 'kubectl felix replace-volume %s'", pod, pod))
	default:
		return report(v.releasedWait(c))
	}
	if w, ok := v.checkNewVolume(c); !ok && !c.Terminating {
		return report(w)
	}
	// The replicas on a volume that still exists move before the operator deletes it.
	if b := v.brokers[c.Ordinal]; !v.isAbandoned(c) && v.drainRemainder(b) != "" {
		if w, ok := v.checkMovesFinished(c); !ok {
			return report(w)
		}
		return v.startDrain(c)
	}
	if w, ok := v.checkStop(stopDiscard, c.Ordinal); !ok {
		return report(w)
	}
	r := report(waitFor(v1alpha1.ReasonRestoring, "pod %s restarts on a new volume", pod))
	if !c.Terminating {
		r.addActions(DeleteClaim{Claim: c.Name, UID: c.UID, Why: "its data has moved to other brokers"})
	}
	// A pod without a node does not keep a terminating PVC from disappearing.
	if p := v.pods[c.Ordinal]; p != nil && p.Terminating.IsZero() && (p.Host != "" || !c.Terminating) {
		r.addActions(DeletePod{Pod: p.Name, UID: p.UID, Why: "its volume is being replaced"})
	}
	return r
}

// releasedWait describes an evacuated pod that waits for its node. That is a stall if a change or a failed pod waits too.
func (v *view) releasedWait(c *Claim) Wait {
	if obstacle, ok := v.checkReplicasRedundant(c.Ordinal); !ok {
		return obstacle
	}
	w := waitFor(v1alpha1.ReasonDraining, "pod %s is evacuated and may be evicted; it returns to service when the node is deleted or uncordoned", v.podName(c.Ordinal))
	if problem, _ := v.worstPodProblem([]int32{c.Ordinal}); problem.Stopped {
		return stalledWait(problem.Reason, "%s; %s", w.Message, problem.Message)
	}
	if v.want.Update != v1alpha1.UpdateOnDelete && len(v.outdatedPods()) > 0 || v.replicas() > v.want.Replicas {
		return stalledWait(v1alpha1.ReasonDraining, "%s; the rollout or scale-down waits until then", w.Message)
	}
	return w
}

// checkEmptied reports whether the broker of c has proven that other brokers have all its durable data.
func (v *view) checkEmptied(c *Claim) (Wait, bool) {
	b := v.brokers[c.Ordinal]
	if w, ok := v.checkScheduled(c); !ok {
		return w, false
	}
	if w, blocked := blockedDrain(b, withdrawal(c)); blocked {
		return w, false
	}
	if w, bad := v.podProblem(c.Ordinal); bad && !v.isRunning(c.Ordinal) {
		return w, false
	}
	if w, ok := v.checkMovesFinished(c); !ok {
		return w, false
	}
	switch reason := reasonToRetainClaim(b); {
	case reason == "":
		return Wait{}, true
	case b.Facts != nil && b.Facts.RetainedCopies > 0:
		return stalledWait(v1alpha1.ReasonDrainBlocked, "%s; check the log of pod %s, or %s", reason, v.podName(c.Ordinal), withdrawal(c)), false
	}
	return waitFor(v1alpha1.ReasonDraining, "waiting for the new owners of the shards of broker %s to verify their copies", b.Node), false
}

// evacuationWait prefixes w's message with the cause of c's evacuation.
func evacuationWait(c *Claim, w Wait) Wait {
	if c.Replace || c.Cordoned == "" {
		w.Message = "replacing PVC " + c.Name + ": " + w.Message
	} else {
		w.Message = "evacuating PVC " + c.Name + " from cordoned node " + c.Cordoned + ": " + w.Message
	}
	return w
}

// withdrawal returns the instruction that cancels c's evacuation.
func withdrawal(c *Claim) string {
	if c.Replace {
		return "run 'kubectl felix replace-volume --cancel'"
	}
	return "set spec.storage.whenCordoned to Keep if the node will return"
}
