package replica

import (
	"errors"
	"time"

	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/statelog"
)

// reloadInterval is how often a replica checks whether unloaded state fits in memory.
const reloadInterval = time.Second

// reload loads the state of an unloaded shard if it fits, and applies the deferred entries. Other shards continue to apply
// entries meanwhile. A sealed shard is never loaded, because it is about to be dropped.
func (s *shard) reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.notLoaded() == nil || s.sealed.Load() || s.dropped.Load() || s.streamDeleted() || s.g.installing.Load() {
		return nil
	}
	err := s.loadUnloaded()
	for err == nil && s.notLoaded() != nil && !s.sealed.Load() && !s.dropped.Load() && s.g.ctx.Err() == nil {
		err = s.applyDeferred()
	}
	switch {
	case statemem.NotLoaded(err):
		s.unloaded.Store(&failure{err})
		s.noteStatus()
		return nil
	case errors.Is(err, errStateLost), errors.Is(err, quorum.ErrCompacted):
		s.abandonBacklog(err)
	case err != nil || s.notLoaded() != nil:
		return err
	default:
		s.g.cfg.Log.Info("loaded shard state that did not fit in memory before", "shard", s.key)
	}
	s.g.mu.Lock()
	s.leadIfReady()
	s.g.mu.Unlock()
	s.g.cfg.Changed()
	return nil
}

// loadUnloaded reads the state file, unless an earlier attempt has.
func (s *shard) loadUnloaded() error {
	if s.Tables() != nil {
		return nil
	}
	if err := s.StateMemory().CheckRetry(s.notLoaded()); err != nil {
		return err
	}
	c, err := s.readCheckpoint()
	s.positionMu.Lock()
	switch revision := c.Tables.Revision(); {
	case statelog.Lost(err), err == nil && revision < s.backlog.revision:
		s.StateMemory().CancelLoad()
		err = errors.Join(errStateLost, err)
	case err == nil && revision == s.backlog.revision: // records may have been appended since the file was written
		tables := c.Tables
		c = checkpoint{s.State(), s.applied.Load()}
		c.Tables = tables
	}
	s.backlog.loading = err == nil
	s.positionMu.Unlock()
	if err != nil {
		return err
	}
	defer s.checkLog()
	return s.restoreCheckpoint(c)
}

// applyDeferred applies the first deferred entry, or ends the backlog if there is none. If the state outgrows the memory,
// applyDeferred unloads it again and returns a *statemem.LoadError.
func (s *shard) applyDeferred() error {
	s.positionMu.Lock()
	index := s.backlog.first
	done := s.backlog.last == 0 || index > s.backlog.last
	if done && !s.sealed.Load() {
		s.clearBacklog()
	}
	s.positionMu.Unlock()
	if done {
		return nil
	}
	term, data, err := s.g.readEntry(index)
	if err != nil {
		return err
	}
	s.positionMu.Lock()
	if err = s.replay(index, term, data); err == nil {
		s.backlog.first++
	}
	s.positionMu.Unlock()
	if err != nil {
		return s.recoverLog(err)
	}
	cause := s.StateMemory().CheckLoaded()
	if cause == nil {
		return nil
	}
	if err := s.unload(cause); err != nil {
		return err
	}
	return cause
}

// replay applies the shard's part of an entry that the group has already applied. The caller must hold positionMu.
func (s *shard) replay(index, term uint64, data []byte) error {
	if len(data) < entryHeaderLen {
		return nil
	}
	switch body := data[entryHeaderLen:]; data[1] {
	case kindImport, kindAdopt, kindStandby, kindProducers:
		key, in, err := readImport(data[1], body)
		if err == nil && key == s.key {
			_, err = s.applyImport(index, in)
		}
		return err
	case kindBatch:
		r := newReader(body)
		at, n := int64(r.Fixed64()), r.Fixed32()
		var batches []stream.Batch
		for range n {
			slot, b, err := readItem(r)
			if err != nil {
				return err
			}
			if slot == s.slot {
				batches = append(batches, b)
			}
		}
		if len(batches) > 0 && index > s.applied.Load() {
			return s.applyBatches(index, term, at, batches, make([]stream.Result, len(batches)))
		}
	}
	return nil
}

// abandonBacklog makes the shard fetch its state from a peer, because the state file or a deferred entry is missing.
func (s *shard) abandonBacklog(cause error) {
	s.positionMu.Lock()
	s.applied.Store(max(s.applied.Load(), s.backlog.last))
	s.lostState.Store(true)
	s.clearBacklog()
	s.positionMu.Unlock()
	s.markForRepair(errors.Join(errStateLost, cause))
}
