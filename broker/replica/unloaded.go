package replica

import (
	"errors"
	"math"

	"felix.dev/felix/internal/base/sleep"
)

// UnknownEnd is the result of Seal for a shard that has deferred entries, whose offsets this replica does not know.
const UnknownEnd = math.MaxUint64

var errDeferred = errors.New("replica: entries are deferred until the shard's state fits in memory")

// backlog describes a shard whose state did not fit in memory. The group continues without the shard and defers the
// shard's entries. Deferred entries stay in the Raft log, because the group takes no snapshot while there are any.
type backlog struct {
	revision uint64 // revision of the state at the shard's position; the state file is at least as recent
	// first and last are the range of the deferred entries. last is 0 if no entry was deferred.
	first, last uint64
	trimmed     uint64 // highest offset of the trim entries, which the shard's position may have limited
	loading     bool   // the state is being loaded, or is in memory while deferred entries are applied
}

// notLoaded returns why the shard's state is not in memory, or nil. While it is not nil, s.backlog is valid.
func (s *shard) notLoaded() error {
	if f := s.unloaded.Load(); f != nil {
		return f.err
	}
	return nil
}

// NotLoaded returns a *statemem.LoadError if this replica has not loaded a shard's state, and otherwise nil.
func (g *Group) NotLoaded(key ShardKey) error {
	if s := g.find(key); s != nil {
		return s.notLoaded()
	}
	return nil
}

// UnloadedShards returns the number of shards whose state this replica has not loaded, except those of deleted streams.
func (g *Group) UnloadedShards() (n int) {
	for _, s := range g.impairedShards() {
		if s.notLoaded() != nil && !s.sealed.Load() {
			n++
		}
	}
	return n
}

// markUnloaded records that the shard's state, at the given revision, is only on disk. The caller must hold positionMu.
func (s *shard) markUnloaded(revision uint64, cause error) {
	s.backlog.revision, s.backlog.loading = revision, false
	if s.unloaded.Swap(&failure{cause}) == nil && !s.streamDeleted() {
		s.g.cfg.Log.Error("shard state does not fit in memory; this replica does not serve the shard until it fits", "shard", s.key, "err", cause)
	}
	s.Unfollow()
	s.noteStatus()
	sleep.Wake(s.g.repairWake)
}

// clearBacklog ends the deferral of the shard's entries. The caller must hold positionMu.
func (s *shard) clearBacklog() {
	s.TrimBefore(s.backlog.trimmed)
	s.backlog = backlog{}
	s.unloaded.Store(nil)
	s.noteStatus()
}

// deferEntry adds an entry to the backlog and returns true if the shard's state is not loaded.
func (s *shard) deferEntry(index uint64) bool {
	if s.notLoaded() == nil {
		return false
	}
	s.positionMu.Lock()
	defer s.positionMu.Unlock()
	if s.notLoaded() == nil {
		return false
	}
	if s.backlog.last == 0 {
		s.backlog.first = index
	}
	s.backlog.last = index
	return true
}

// unloadIfOverLimit unloads a follower's state if the broker is far above its memory limit. That happens when the
// follower applies entries that no leader checked against its memory, for example after a restart with a lower limit.
func (s *shard) unloadIfOverLimit() {
	cause := s.StateMemory().CheckLoaded()
	if cause == nil || s.g.Serving() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.unload(cause); err != nil {
		s.g.cfg.Log.Warn("failed to unload shard state", "shard", s.key, "err", err)
	}
}

// unload stores the shard's state and removes it from memory. The caller must hold s.mu, and entries must not be applied
// to the shard concurrently.
func (s *shard) unload(cause error) error {
	s.positionMu.Lock()
	c := checkpoint{s.State(), s.applied.Load()}
	s.positionMu.Unlock()
	if c.Tables == nil || s.lostState.Load() {
		return nil
	}
	if err := s.saveCheckpoint(c); err != nil {
		return err
	}
	s.positionMu.Lock()
	s.markUnloaded(c.Tables.Revision(), cause)
	s.positionMu.Unlock()
	s.g.mu.Lock()
	s.Pause()
	s.g.mu.Unlock()
	defer s.g.cfg.Changed()
	c.Tables = nil
	return s.restoreCheckpoint(c)
}

// EachShard calls visit for every shard. defers is true for an unloaded shard with deferred entries, which prevent the
// group's snapshots.
func (g *Group) EachShard(visit func(incarnation string, sealed, defers bool)) {
	for _, s := range g.shardsBySlot() {
		defers := false
		if s.notLoaded() != nil {
			s.positionMu.Lock()
			defers = s.backlog.last != 0
			s.positionMu.Unlock()
		}
		visit(s.key.Incarnation, s.sealed.Load(), defers)
	}
}
