package raft

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/base/iolock"
)

// admitPublish rejects a publish before it is proposed if a majority of the group lacks disk space or has a
// blocked write-ahead log. Rejecting it early keeps the group's leader in place, so subscriptions,
// deletions and retention continue.
func (b *Backend) admitPublish(id uint32, key replica.ShardKey) error {
	if err := b.cfg.Store.Cluster.CheckWAL(id); err != nil {
		return stream.NoMemory(err)
	}
	if !b.cfg.Store.Cluster.LacksSpace(id) {
		return nil
	}
	if state := b.logState(key); state != nil {
		_ = state.health.CheckSpace() // called only to record the problem if this broker's own disk is full
	}
	return stream.DiskFull(datadir.ErrFull)
}

// checkCapacity returns the cause for which admitPublish would reject a publish, and records nothing.
func (b *Backend) checkCapacity(id uint32) error {
	if b.cfg.Store.Cluster.LacksSpace(id) {
		return datadir.ErrFull
	}
	return b.cfg.Store.Cluster.CheckWAL(id)
}

// AdmitEntry implements quorum.NodeConfig.Admit. It rejects entries with records when disk space is low, so that the
// replica falls behind instead of consuming the space that the metadata group needs. It does the same while the
// write-ahead log is blocked.
func (b *Backend) AdmitEntry(id uint32, data []byte) error {
	switch {
	case id == catalog.MetadataGroup || !replica.CarriesRecords(data):
		return nil
	case b.cfg.Reserve.Low():
		return fmt.Errorf("%w: %w", wal.ErrDiskFull, datadir.ErrFull)
	}
	return b.cfg.Store.Cluster.AdmitRecords(id)
}

// Reclaim frees space on a full disk by trimming follower logs to the catalog's retention limits. The leader normally
// frees space by replicating a trim entry or a drop entry. A follower with a full disk never reaches that entry,
// because it cannot store the preceding records. Calls must not overlap.
func (b *Backend) Reclaim(ctx context.Context) error {
	// Sync the catalog before trimming, because stale retention limits could delete records that must be kept.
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

// reclaimable reports whether reclaim may free space. It is true after a failed attempt, which can advance the oldest
// offset without freeing anything.
func (s *logState) reclaimable(state *catalog.State, incarnation string, oldest uint64) bool {
	if e := state.ByIncarnation(incarnation); e != nil && e.EverCompacted() && !e.Spec.Compaction.Enabled {
		if r := backend.EnforcedRetention(e); !r.KeepAll && r.MaxBytes > 0 && s.segments.Stats().Bytes > r.MaxBytes {
			return true // the log may not know yet that its uncompacted records count
		}
	}
	return s.reclaimFailed || trimPoint(state, incarnation, s.segments) > oldest
}

// reclaim frees the records that have exceeded retention or belong to a deleted stream, up to the end offset.
func (s *logState) reclaim(state *catalog.State, incarnation string, end uint64) error {
	if e := state.ByIncarnation(incarnation); e != nil { // the log needs the current limits to free part of a segment
		s.segments.SetRetention(backend.ShardRetention(&e.Spec))
	}
	_, err := s.segments.TrimTo(min(trimPoint(state, incarnation, s.segments), end))
	s.reclaimFailed = err != nil
	return err
}

// trimPoint returns the first offset of a log that must be retained according to the catalog.
func trimPoint(state *catalog.State, incarnation string, log *seglog.Log) uint64 {
	e := state.ByIncarnation(incarnation)
	switch {
	case state.Buried(incarnation), e != nil && e.Deleting:
		return log.Next()
	case e == nil:
		return 0
	}
	limits := backend.EnforcedRetention(e)
	if limits.KeepAll {
		limits.MaxBytes = 0
	}
	point, _ := log.TrimPoint(limits.MaxBytes, limits.MaxAge, true) // after an error, the returned offset is still safe to trim to
	return point
}
