package nodeinfo

import (
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/internal/memory"
	"felix.dev/felix/broker/internal/registry"
	"felix.dev/felix/broker/vfs"
)

// Measure samples a cluster member's disk, memory and open shards for load-aware placement. It may block.
func Measure(volume vfs.FS, dataDir string, streams *registry.Registry, budget *memory.Budget) cluster.Measurement {
	stored := budget.Used(memory.State) + budget.Used(memory.Shards) + budget.Used(memory.Retained)
	out := cluster.Measurement{StateLimit: budget.StoredLimit(), StateFree: max(budget.StoredLimit()-stored, 0)}
	for s := range streams.All() {
		e := s.Entry
		if e.Spec.Durability == catalog.Postgres { // every broker serves these shards, so placement cannot move their load
			continue
		}
		for i, place := range e.Places {
			st := s.Status(i)
			if st.Shard == nil {
				continue
			}
			sample := cluster.ShardSample{
				Incarnation: e.Incarnation, Shard: uint32(i), Group: place.Group,
				Serving: st.Route.Local != nil, Volatile: e.Spec.Durability == catalog.Memory,
				Published: st.Shard.AppendedBytes(), Delivered: st.Shard.DeliveredBytes(),
			}
			if !sample.Volatile {
				sample.Bytes = st.Shard.Info().LogBytes
				if state := st.Shard.Tables(); state != nil {
					sample.StateBytes = state.Size()
				}
			}
			out.Shards = append(out.Shards, sample)
		}
	}
	// Read the free space last, so that it accounts for every byte in the samples.
	if total, free, err := datadir.UsageOf(volume)(dataDir); err == nil {
		out.DiskTotal, out.DiskFree = total, free
	}
	return out
}
