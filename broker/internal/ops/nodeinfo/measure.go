package nodeinfo

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/broker/vfs"
)

// Meter samples a cluster member's disk, memory and shards for load-aware placement. It is not safe for concurrent use.
type Meter struct {
	volume  vfs.FS
	dataDir string
	budget  *memory.Budget
	cursor  *registry.Cursor
	sampled map[catalog.Name][]placement.Unit // the shards of each stream's last samples
}

// NewMeter returns a Meter whose first measurement has every shard.
func NewMeter(volume vfs.FS, dataDir string, streams *registry.Registry, budget *memory.Budget) *Meter {
	return &Meter{
		volume: volume, dataDir: dataDir, budget: budget, cursor: streams.NewCursor(),
		sampled: map[catalog.Name][]placement.Unit{},
	}
}

// Measure returns a partial measurement, which has the shards that may have changed since the last one. It may block.
func (m *Meter) Measure() cluster.Measurement {
	limit := m.budget.StoredLimit()
	out := cluster.Measurement{Partial: true, StateLimit: limit, StateReserve: statemem.Reserve(limit)}
	var unloaded int64 // memory that the unloaded shards will use once they fit
	for name, s := range m.cursor.Changed(maps.Keys(m.sampled)) {
		samples, need := m.sampleShards(s)
		out.Shards, unloaded = append(out.Shards, samples...), unloaded+need
		out.Closed = append(out.Closed, m.replaceSampled(name, samples)...)
		if slices.ContainsFunc(samples, func(k cluster.ShardSample) bool { return k.Unloaded }) {
			m.cursor.Revisit(name)
		}
	}
	// Read the free memory and space last, so that they account for every byte in the samples.
	out.StateFree = max(m.budget.LimitFor(memory.State)-m.budget.Used(memory.State)-unloaded, 0)
	if total, free, err := datadir.UsageOf(m.volume)(m.dataDir); err == nil {
		out.DiskTotal, out.DiskFree = total, free
	}
	return out
}

// replaceSampled records the shards that a stream has now, and returns those that it no longer has.
func (m *Meter) replaceSampled(name catalog.Name, samples []cluster.ShardSample) (closed []placement.Unit) {
	open := make([]placement.Unit, len(samples))
	for i := range samples {
		open[i] = placement.Unit{Incarnation: samples[i].Incarnation, Shard: samples[i].Shard}
	}
	if before := m.sampled[name]; !slices.Equal(before, open) {
		closed = slices.DeleteFunc(before, func(u placement.Unit) bool { return slices.Contains(open, u) })
	}
	if len(open) == 0 {
		delete(m.sampled, name)
	} else {
		m.sampled[name] = open
	}
	return closed
}

// sampleShards samples the local shards of a stream, which may be nil. It also returns the memory that the unloaded ones
// need.
func (m *Meter) sampleShards(s *registry.Stream) (samples []cluster.ShardSample, unloaded int64) {
	if s == nil || s.Entry.Spec.Durability == catalog.Postgres { // every broker serves these shards, so placement cannot move their load
		return nil, 0
	}
	e := s.Entry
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
			sample.Bytes = treeBytes(m.volume, datadir.ShardDir(m.dataDir, e, i))
		default:
			continue
		}
		samples = append(samples, sample)
	}
	return samples, unloaded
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
