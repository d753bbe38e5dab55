package raft

import (
	"encoding/json"
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/stream"
)

// shardSpec is the stored form of a shard's settings in its group's log and snapshots.
type shardSpec struct {
	Spec catalog.StreamSpec `json:"spec"`
}

// entryOf reconstructs the part of a catalog entry that a group stores for a shard.
func entryOf(o replica.Opening) (*catalog.Entry, error) {
	var s shardSpec
	if err := json.Unmarshal(o.Spec, &s); err != nil {
		return nil, fmt.Errorf("broker: shard %s/%d: settings: %w", o.Key.Incarnation, o.Key.Shard, err)
	}
	e := &catalog.Entry{Spec: s.Spec, Incarnation: o.Key.Incarnation, FirstOffsets: make([]uint64, o.Key.Shard+1)}
	e.FirstOffsets[o.Key.Shard] = o.First
	return e, nil
}

func (b *Backend) shardConfig(group uint32, o replica.Opening) (stream.Config, error) {
	e, err := entryOf(o)
	if err != nil {
		return stream.Config{}, err
	}
	cfg := b.cfg.StoredShardConfig(&e.Spec, int(o.Key.Shard))
	if cfg.StateMemory != nil {
		cfg.StateMemory.AdmitReplicas = func(d statemem.Demand) error { return b.cfg.Store.Cluster.AdmitDemand(group, d) }
	}
	return cfg, nil
}

func settingsOf(spec []byte) (replica.Settings, error) {
	var s shardSpec
	if err := json.Unmarshal(spec, &s); err != nil {
		return replica.Settings{}, fmt.Errorf("broker: settings of a shard: %w", err)
	}
	return replica.Settings(backend.ShardRetention(&s.Spec)), nil
}
