package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// allowEvictions decides which pods may be evicted, and sets the fields of p from which the PodDisruptionBudget is
// built.
func (v *view) allowEvictions(p *Plan) {
	_, p.InSync = v.checkStop(stopEvict, anyPod)
	if unready := slices.DeleteFunc(slices.Clone(v.Pods), func(p Pod) bool { return p.Ready }); len(unready) == 1 {
		_, p.UnreadyEvictable = v.checkStop(stopEvictUnready, unready[0].Ordinal)
	}
	if _, ok := v.checkMetadataGroup(); !ok || p.InSync || v.want.State != v1alpha1.StatePaused {
		return
	}
	for _, ordinal := range v.ordinals() {
		if b := v.brokers[ordinal]; b == nil || !b.Draining || b.Holds() {
			continue
		}
		if _, ok := v.checkStop(stopEvictDrained, ordinal); ok {
			p.Drained = append(p.Drained, v.podName(ordinal))
		}
	}
}
