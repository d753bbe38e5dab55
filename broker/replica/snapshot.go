package replica

import (
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/seglog"
)

// snapshot captures every shard's offsets and state as of one Raft entry.
type snapshot struct {
	g        *Group
	shards   []*shard
	manifest manifest
	unpins   []func() // end the accounting of the captured states
}

// Snapshot implements quorum.Machine. It captures each shard's position, but no records.
func (g *Group) Snapshot() (quorum.Snapshot, error) {
	g.cost = stateCost{}
	all := g.shardsBySlot()
	s := &snapshot{g: g, shards: all, manifest: manifest{group: g.cfg.Group, nextSlot: g.nextSlot}}
	for _, k := range all {
		e, err := k.manifestEntry()
		if err != nil {
			s.Release()
			return nil, fmt.Errorf("replica: group %d: snapshot: shard %s: %w", g.cfg.Group, k.key, err)
		}
		g.cost.total += int64(len(e.state.Producers)) // the next manifest repeats the producers of idle shards too
		s.manifest.shards = append(s.manifest.shards, e)
		if e.state.Tables != nil {
			s.unpins = append(s.unpins, k.PinState(e.state.Tables))
		}
	}
	return s, nil
}

// Persist makes all records and state that the manifest describes durable, and returns the manifest. It runs
// concurrently with Apply.
func (s *snapshot) Persist() ([]byte, error) {
	var all errgroup.Group
	all.SetLimit(maxConcurrentLogs)
	for i, k := range s.shards {
		e := &s.manifest.shards[i]
		next := e.state.Next
		if p := k.synced.Load(); e.revision == 0 && p != nil && p.logVersion == k.logVersion.Load() && p.next >= next {
			continue
		}
		all.Go(func() error {
			err := k.sync(next)
			if err == nil {
				err = k.saveCheckpoint(e.checkpoint(e.state.Tables))
			}
			if err != nil {
				k.reopenIfFailed()
				return fmt.Errorf("replica: group %d: snapshot: shard %s: %w", s.g.cfg.Group, k.key, err)
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return s.manifest.encode()
}

// Release implements quorum.Snapshot.
func (s *snapshot) Release() {
	for _, unpin := range s.unpins {
		unpin()
	}
	s.shards, s.manifest.shards, s.unpins = nil, nil, nil
}

// reopenIfFailed reopens a failed log, so that the next snapshot can succeed. A failed log is otherwise reopened only
// by an append, which an idle shard never receives.
func (s *shard) reopenIfFailed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dropped.Load() || s.g.ctx.Err() != nil || !needsReopen(s.log.Err()) {
		return
	}
	if err := s.withNewLogVersion(s.log.reopen); err != nil {
		s.g.cfg.Log.Warn("cannot reopen a failed log yet", "shard", s.key, "err", err)
		return
	}
	s.checkLog()
}

func needsReopen(err error) bool {
	return errors.Is(err, seglog.ErrPoisoned) || errors.Is(err, seglog.ErrClosed)
}

// sync makes all records below offset next durable. It skips a shard that has been dropped, because replaying the Raft
// log after the snapshot drops that shard again.
func (s *shard) sync(next uint64) error {
	if s.dropped.Load() {
		return nil
	}
	logVersion, end := s.logVersion.Load(), s.log.Next()
	if end < next {
		return errMissingRecords
	}
	if err := s.log.Sync(); err != nil && !s.dropped.Load() {
		return err
	}
	if s.logVersion.Load() != logVersion {
		return errMissingRecords // the log was reset or reopened during the sync
	}
	s.synced.Store(&syncPoint{logVersion, end})
	return nil
}
