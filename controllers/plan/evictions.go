package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// allowEvictions decides which pods may be evicted, and sets the fields of p from which the PodDisruptionBudget is
// built.
func (v *view) allowEvictions(p *Plan) {
	p.Pinned = v.guardsNodes
	_, p.InSync = v.checkStop(stopEvict, anyPod)
	if unready := slices.DeleteFunc(slices.Clone(v.Pods), func(p Pod) bool { return p.Ready }); len(unready) == 1 {
		_, p.UnreadyEvictable = v.checkStop(stopEvictUnready, unready[0].Ordinal)
		if p.Pinned && p.UnreadyEvictable { // the budget's policy would also cover the next pod that turns unready
			p.UnreadyEvictable, p.Drained = false, []string{unready[0].Name}
		}
	}
	if _, ok := v.checkMetadataGroup(); !ok || p.InSync {
		return
	}
	for _, ordinal := range v.ordinals() {
		if !v.isReleased(ordinal) || slices.Contains(p.Drained, v.podName(ordinal)) {
			continue
		}
		if _, ok := v.checkStop(stopEvictDrained, ordinal); ok {
			p.Drained = append(p.Drained, v.podName(ordinal))
		}
	}
}

// isReleased reports whether a broker has no sole copies and receives none, because it is evacuated or was drained during a pause.
func (v *view) isReleased(ordinal int32) bool {
	b, c := v.brokers[ordinal], v.claim(ordinal)
	switch {
	case b == nil || inService(b):
		return false
	case v.want.State == v1alpha1.StatePaused && b.Draining && !b.Holds():
		return !v.guardsNodes || !v.hasSoleCopies(b)
	}
	return c != nil && v.isEvacuated(c) && v.staysDrained(ordinal)
}
