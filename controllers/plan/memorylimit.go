package plan

import "felix.dev/felix/api/v1alpha1"

// unloadedShards returns the number of shards whose state does not fit in the memory of a pod's broker.
func (v *view) unloadedShards(p *Pod) int {
	b := v.brokers[p.Ordinal]
	if b == nil || !b.Up || b.Facts == nil || b.Facts.Shards == nil {
		return 0
	}
	return b.Facts.Shards.Unloaded
}

// lackingMemoryWith returns the given ordinal and, if its broker lacks memory, those of the other outdated pods whose brokers
// do. Such brokers may be unable to catch up before they restart with more memory, so they must not wait for each other.
func (v *view) lackingMemoryWith(ordinal int32) []int32 {
	ordinals := []int32{ordinal}
	if v.unloadedShards(v.pods[ordinal]) == 0 {
		return ordinals
	}
	for _, p := range v.outdatedPods() {
		if p.Ordinal != ordinal && v.unloadedShards(p) > 0 {
			ordinals = append(ordinals, p.Ordinal)
		}
	}
	return ordinals
}

// checkMemory keeps a broker that has loaded all its shards running while an updated broker cannot load its own, because the
// update may be the cause. An update that raises the memory limit continues.
func (v *view) checkMemory(next *Pod) (Wait, bool) {
	if v.unloadedShards(next) > 0 || !v.isHealthy(next) {
		return Wait{}, true
	}
	for _, ordinal := range v.ordinals() {
		p := v.pods[ordinal]
		if p == nil || p.Revision != v.StatefulSet.UpdateRevision || v.unloadedShards(p) == 0 {
			continue
		}
		if raised := next.MemoryLimit > 0 && (p.MemoryLimit == 0 || p.MemoryLimit > next.MemoryLimit); !raised {
			return stalledWait(v1alpha1.ReasonInsufficientMemory,
				"updated pod %s lacks the memory to load %d of its shards; the rolling update is halted until you raise the memory limit, roll back, or delete state that you no longer need",
				p.Name, v.unloadedShards(p)), false
		}
	}
	return Wait{}, true
}
