package raft

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/iolock"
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

// AdmitEntry implements quorum.NodeConfig.Admit. It rejects entries with records when disk space is low, so that the
// replica falls behind instead of consuming the space that the metadata group needs.
func (b *Backend) AdmitEntry(id uint32, data []byte) error {
	if id != catalog.MetadataGroup && b.cfg.Reserve.Low() && replica.CarriesRecords(data) {
		return fmt.Errorf("%w: %w", wal.ErrDiskFull, datadir.ErrFull)
	}
	return nil
}

// Reclaim frees space on a full disk by trimming follower logs according to the catalog. A
// replica that cannot store records would never reach the trim or drop entry that follows them.
// Calls must not overlap.
func (b *Backend) Reclaim(ctx context.Context) error {
	// A stale catalog could have lower limits than the current ones.
	syncCatalog := iolock.OnceValue(func() error { return b.cfg.Store.Cluster.Sync(ctx) })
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
			if state == nil || !state.reclaimable(b.cfg.Store.State(), key.Incarnation, shards[i].Oldest) {
				continue
			}
			if err := syncCatalog(); err != nil {
				return err
			}
			if err := state.reclaim(b.cfg.Store.State(), key.Incarnation, shards[i].End); !errors.Is(err, seglog.ErrClosed) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// reclaimable reports whether reclaim has work. A failed attempt has advanced oldest but may have freed nothing.
func (s *logState) reclaimable(state *catalog.State, incarnation string, oldest uint64) bool {
	return s.reclaimFailed || trimPoint(state, incarnation, s.segments) > oldest
}

// reclaim frees the records below end that the catalog does not require.
func (s *logState) reclaim(state *catalog.State, incarnation string, end uint64) error {
	if e := state.ByIncarnation(incarnation); e != nil { // the log frees part of a segment only if it knows the limits
		s.segments.SetRetention(backend.ShardRetention(&e.Spec))
	}
	_, err := s.segments.TrimTo(min(trimPoint(state, incarnation, s.segments), end))
	s.reclaimFailed = err != nil
	return err
}

// trimPoint returns the first offset of a log that the catalog requires.
func trimPoint(state *catalog.State, incarnation string, log *seglog.Log) uint64 {
	e := state.ByIncarnation(incarnation)
	switch {
	case state.Buried(incarnation), e != nil && e.Deleting:
		return log.Next()
	case e == nil:
		return 0
	}
	limits := backend.ShardRetention(&e.Spec)
	if limits.KeepAll {
		limits.MaxBytes = 0
	}
	point, _ := log.TrimPoint(limits.MaxBytes, limits.MaxAge, true) // the offset reached before an error is valid
	return point
}
