package raft

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wal"
)

// admitPublish rejects a publish before it is proposed if a majority could not store it. The
// group then keeps its leader, so subscriptions, deletions and retention continue.
func (b *Backend) admitPublish(id uint32, key replica.ShardKey) error {
	if !b.cfg.Store.Cluster.LacksSpace(id) {
		return nil
	}
	if state := b.logState(key); state != nil {
		_ = state.health.CheckSpace() // records the problem if this broker's disk is one of the full ones
	}
	return stream.DiskFull(datadir.ErrFull)
}

// AdmitEntry implements quorum.NodeConfig.Admit. A replica in a full minority falls behind
// before it consumes the space that the metadata group needs.
func (b *Backend) AdmitEntry(id uint32, data []byte) error {
	if id != catalog.MetadataGroup && b.cfg.Reserve.Low() && replica.CarriesRecords(data) {
		return fmt.Errorf("%w: %w", wal.ErrDiskFull, datadir.ErrFull)
	}
	return nil
}

// Reclaim frees space on a full disk by trimming follower logs according to the catalog. A
// replica that cannot store records would never reach the trim or drop entry that follows them.
func (b *Backend) Reclaim(ctx context.Context) error {
	// A stale catalog could have lower limits than the current ones.
	syncCatalog := sync.OnceValue(func() error { return b.cfg.Store.Cluster.Sync(ctx) })
	var errs []error
	for id := range b.groups {
		g := b.groups[id].Load()
		if g == nil || g.Serving() {
			continue
		}
		shards := g.Shards()
		for i := range shards {
			key := shards[i].Key
			state := b.logState(key)
			if state == nil || b.trimPoint(key, state.segments) <= shards[i].Oldest {
				continue
			}
			if err := syncCatalog(); err != nil {
				return err
			}
			if e := b.cfg.Store.State().ByIncarnation(key.Incarnation); e != nil {
				state.segments.SetRetention(backend.ShardRetention(&e.Spec)) // the limits decide whether part of a segment is freed
			}
			if _, err := state.segments.TrimTo(min(b.trimPoint(key, state.segments), shards[i].End)); !errors.Is(err, seglog.ErrClosed) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// trimPoint returns the first offset of a log that the catalog requires.
func (b *Backend) trimPoint(key replica.ShardKey, log *seglog.Log) uint64 {
	state := b.cfg.Store.State()
	e := state.ByIncarnation(key.Incarnation)
	switch {
	case state.Buried(key.Incarnation), e != nil && e.Deleting:
		return log.Next()
	case e == nil:
		return 0
	}
	limits := backend.ShardRetention(&e.Spec)
	if limits.KeepAll {
		limits.MaxBytes = 0
	}
	point, _ := log.TrimPoint(limits.MaxBytes, limits.MaxAge, false) // the offset reached before an error is valid
	return point
}
