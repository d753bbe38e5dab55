package nodeinfo

import (
	"errors"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/vfs"
)

// Measure samples a cluster member's disk, memory and shards for load-aware placement. It may block.
func Measure(volume vfs.FS, dataDir string, streams *registry.Registry, budget *memory.Budget) cluster.Measurement {
	out := cluster.Measurement{StateLimit: budget.StoredLimit(), StateReserve: statemem.Reserve(budget.StoredLimit())}
	var unloaded int64 // memory that the unloaded shards will use once they fit
	for s := range streams.All() {
		e := s.Entry
		if e.Spec.Durability == catalog.Postgres { // every broker serves these shards, so placement cannot move their load
			continue
		}
		for i, place := range e.Places {
			st := s.Status(i)
			sample := cluster.ShardSample{
				Incarnation: e.Incarnation, Shard: uint32(i), Group: place.Group,
				Serving: st.Route.Local != nil, Volatile: e.Spec.Durability == catalog.Memory,
			}
			sample.StateBytes, sample.Unloaded = unloadedState(st.Problem)
			unloaded += sample.StateBytes
			switch {
			case st.Shard != nil:
				sample.Published = st.Shard.AppendedBytes()
				sample.Delivered, sample.FollowerDelivered = st.Shard.DeliveredBytes(), st.Shard.FollowerBytes()
				if !sample.Volatile {
					state := st.Shard.Tables()
					sample.Bytes, sample.StateBytes = st.Shard.Info().LogBytes+state.Size(), max(sample.StateBytes, state.Memory())
				}
			case sample.Unloaded:
				sample.Bytes = treeBytes(volume, datadir.ShardDir(dataDir, e, i))
			default:
				continue
			}
			out.Shards = append(out.Shards, sample)
		}
	}
	// Read the free memory and space last, so that they account for every byte in the samples.
	out.StateFree = max(budget.LimitFor(memory.State)-budget.Used(memory.State)-unloaded, 0)
	if total, free, err := datadir.UsageOf(volume)(dataDir); err == nil {
		out.DiskTotal, out.DiskFree = total, free
	}
	return out
}

// unloadedState reports whether a shard's problem is that its state does not fit, and returns the least that it needs.
func unloadedState(p *backend.Problem) (need int64, unloaded bool) {
	if p != nil {
		if e, ok := errors.AsType[*statemem.LoadError](p.Err); ok {
			return e.Need, true
		}
	}
	return 0, false
}

// treeBytes returns the total size of the files under a directory. It skips what it cannot read.
func treeBytes(volume vfs.FS, dir string) (total int64) {
	entries, _ := volume.ReadDir(dir)
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if entry.IsDir() {
			total += treeBytes(volume, path)
		} else if info, err := volume.Stat(path); err == nil {
			total += info.Size()
		}
	}
	return total
}
