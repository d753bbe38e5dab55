package replica

import (
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

// maxTrims is the number of shards that one trim entry can list. Further shards go into another entry.
const maxTrims = 1024

// trimLoop proposes retention trims while this broker is serving. Trims are replicated so that all replicas agree on
// the oldest offset, and so that no replica removes records that a follower has not stored yet.
func (g *Group) trimLoop() {
	t := time.NewTicker(g.cfg.TrimEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-g.ctx.Done():
			return
		}
		sleep.Wake(g.reclaimWake) // retry failed segment removals, because an idle shard may get no further trim entry
		if g.Serving() {
			g.proposeTrims()
		} else {
			g.trims.AddAll()
		}
	}
}

// proposeTrims checks the shards that have changed, have a record that is due to expire, or were left over a limit.
func (g *Group) proposeTrims() {
	var trims []trim
	expired := map[*shard]uint64{}
	for _, s := range g.takeShards(&g.trims) {
		set := s.settings.Load()
		unlimited := set == nil || set.MaxBytes == 0 && set.MaxAge == 0
		if unlimited || s.impaired() || s.Role().Standby {
			continue
		}
		maxBytes := set.MaxBytes
		if set.KeepAll {
			maxBytes = 0
		}
		byAge, ageErr := s.log.TrimPoint(0, set.MaxAge, true)
		bySize, sizeErr := s.log.TrimPoint(maxBytes, 0, false)
		if pinned, extra := s.LogPin(); extra > 0 && bySize > pinned {
			bySize, sizeErr = s.log.TrimPoint(maxBytes+extra, 0, false)
			bySize = max(bySize, pinned)
		}
		err := errors.Join(ageErr, sizeErr)
		if !s.trimFailed.Load() {
			s.report(background.Retention, err)
		}
		if err != nil { // continue, because the trim points computed before the error are valid
			g.cfg.Log.Warn("failed to check shard retention", "shard", s.key, "err", err)
		}
		if byAge > s.Oldest() {
			expired[s] = byAge
		}
		if point := min(max(byAge, bySize), s.Mark()); point > s.Oldest() {
			trims = append(trims, trim{s.slot, point})
		}
		// A pin or compaction can release the records of an oversized log without another entry.
		oversized := maxBytes > 0 && s.log.Stats().Bytes > maxBytes
		if err != nil || oversized || byAge > s.Oldest() {
			g.trims.Add(s.slot)
		} else if set.MaxAge > 0 && byAge < s.log.Next() {
			g.trims.AddAt(s.slot, s.expiryOf(byAge, set.MaxAge))
		}
	}
	for entry := range slices.Chunk(trims, maxTrims) {
		p := g.Propose(appendTrims(nil, entry))
		<-p.Done() // the proposal completes within the proposal timeout
		if _, err := p.Result(); err != nil {
			g.cfg.Log.Debug("retention postponed until the next check", "err", err)
			break
		}
	}
	// Records that expired by age must also leave the in-memory tail ring. A trim entry does not record which limit
	// caused it, so each replica that has subscribers expires them itself. ExpireTail never goes past the applied
	// trim.
	for s, offset := range expired {
		s.ExpireTail(offset)
	}
}

// expiryOf returns the earliest time at which the record at the log's last trim point can expire, or the zero time if that
// is unknown.
func (s *shard) expiryOf(point uint64, maxAge time.Duration) time.Time {
	if l, ok := s.log.log().(ageAware); ok {
		if appended, known := l.TrimPointTime(point); known {
			return appended.Add(maxAge)
		}
	}
	return time.Time{}
}

// reclaimSoon makes reclaimLoop visit the shard.
func (s *shard) reclaimSoon() {
	s.g.reclaims.Add(s.slot)
	sleep.Wake(s.g.reclaimWake)
}

// reclaimLoop frees the space of trimmed records, so that applying a trim entry needs no disk I/O.
func (g *Group) reclaimLoop() {
	for {
		select {
		case <-g.reclaimWake:
		case <-g.ctx.Done():
			return
		}
		for _, s := range g.takeShards(&g.reclaims) {
			if g.ctx.Err() == nil && s.repairCause() == nil && (s.trimDue.Swap(false) || s.trimFailed.Load()) {
				s.trimLog()
			}
			if g.ctx.Err() == nil && s.repairCause() == nil && s.saveDue.Swap(false) {
				s.saveTrim()
			}
		}
	}
}

func (g *Group) applyTrims(trims []trim) {
	for _, t := range trims {
		s := g.bySlot[t.slot]
		if s == nil {
			continue
		}
		s.positionMu.Lock()
		s.TrimBefore(t.oldest)
		if s.notLoaded() != nil {
			s.backlog.trimmed = max(s.backlog.trimmed, t.oldest)
		}
		s.positionMu.Unlock()
		s.trimDue.Store(true)
		g.reclaims.Add(s.slot)
	}
	sleep.Wake(g.reclaimWake)
}

// saveTrim writes a checkpoint after a trim without waiting for the next Raft snapshot. Offline CLI commands do not
// read the Raft log, so they would otherwise return trimmed records that share a segment with retained records.
func (s *shard) saveTrim() {
	if err := s.saveCurrent(); err != nil {
		s.saveDue.Store(true)
		s.g.reclaims.Add(s.slot)
		s.g.cfg.Log.Debug("checkpoint after a trim postponed", "shard", s.key, "err", err)
	}
}

// trimLog removes the segments below the shard's oldest offset. reclaimLoop retries after a failure.
func (s *shard) trimLog() {
	s.expireFollowerTail()
	_, err := s.log.TrimTo(min(s.Oldest(), s.log.Next()))
	s.report(background.Retention, err)
	s.NoteChange()
	repeated := s.trimFailed.Swap(err != nil)
	if err == nil {
		return
	}
	s.g.reclaims.Add(s.slot)
	if !repeated && !errors.Is(err, seglog.ErrClosed) {
		s.g.cfg.Log.Warn("retention cannot remove old segments", "shard", s.key, "err", err)
	}
}
