package stream

import (
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// HorizonReader is a Reader of a remote history, whose source checks the subscriber's horizon.
type HorizonReader interface {
	// SetHorizon is called before the first Read.
	SetHorizon(wire.Horizon)
}

func withHorizon(r Reader, h wire.Horizon) Reader {
	if remote, ok := r.(HorizonReader); ok {
		remote.SetHorizon(h)
	}
	return r
}

// Cleaned returns an offset such that no read that starts now returns a value whose tombstone lies below it.
func (s *Shard) Cleaned() uint64 {
	if s.store.isRemote() {
		return s.cleaning.sourceCleaned.Load()
	}
	marks := s.compactionMarks()
	if before := s.cleaning.cleanedBeforePass.Load(); before != nil { // memory can still have the removed values
		marks.Cleaned = min(marks.Cleaned, *before)
	}
	return max(marks.Cleaned, marks.Purged, s.Tables().PurgedBeforeRestore()) // Purged is higher only if the marks were corrupt
}

// Purged returns the offset below which the local log may lack tombstones. Call it after the read that it describes.
func (s *Shard) Purged() uint64 {
	return max(s.compactionMarks().Purged, s.Tables().PurgedBeforeRestore())
}

// AdoptHorizon raises a fed shard's Cleaned to a horizon that its source has issued. Earlier offsets are then read from the
// source.
func (s *Shard) AdoptHorizon(h wire.Horizon) {
	for cleaned := &s.cleaning.sourceCleaned; ; {
		old := cleaned.Load()
		if h.Offset() <= old {
			return
		}
		s.DropCopiesBefore(h.Offset())
		cleaned.CompareAndSwap(old, h.Offset())
	}
}

// NextHorizon returns the horizon that a subscriber has once it continues at position in this copy of the shard.
func (s *Shard) NextHorizon(h wire.Horizon, position uint64) wire.Horizon {
	if position == 0 && !s.store.isRemote() { // the subscriber has read nothing
		h = 0
	}
	return h.Join(wire.HorizonAt(s.Cleaned()))
}

// Horizon returns the horizon with which the subscriber can resume.
func (s *Subscription) Horizon() wire.Horizon { return s.opts.Start.Horizon }

// checkHorizon returns a *CursorError if the log may lack a tombstone that a subscriber at position needs.
func (s *Shard) checkHorizon(h wire.Horizon, position uint64) error {
	if h != 0 && h.Misses(position, s.Purged()) {
		return &CursorError{Purged, position, s.Oldest()}
	}
	return nil
}

// checkHorizon is Shard.checkHorizon at the subscription's position. A standby can learn after the subscription's start
// that its source has purged tombstones. Its log has none of their values, so they do not concern a subscriber that has
// read only what the log retains.
func (s *Subscription) checkHorizon() error {
	h := s.Horizon()
	if copied := wire.HorizonAt(s.shard.Tables().PurgedBeforeRestore()); copied > h && s.fresh && s.shard.Oldest() <= s.startOffset {
		h = copied
	}
	return s.shard.checkHorizon(h, s.next.Load())
}

// SetTombstoneLifetime changes Config.TombstoneLifetime.
func (s *Shard) SetTombstoneLifetime(d time.Duration) { s.cleaning.tombstoneLifetime.Store(int64(d)) }

// checkCleaned returns a retryable error if a read from offset could return a value whose tombstone other replicas have
// removed, or remove within half its lifetime. Even a fast subscriber could then miss the deletion. That needs a copy that
// has missed passes, and lasts until its cleaner has caught up.
func (s *Shard) checkCleaned(offset uint64) error {
	decided := s.Tables().Compaction()
	if offset >= decided.Before {
		return nil
	}
	due := decided.TombstonesBefore
	if lifetime := time.Duration(s.cleaning.tombstoneLifetime.Load()); lifetime > 0 {
		due = decided.DueBefore(s.cfg.Now().Add(-lifetime / 2).UnixMicro())
	}
	if max(offset, s.Oldest())+1 >= due || s.Cleaned() >= due { // a value precedes its tombstone
		return nil
	}
	message := fmt.Sprintf("the shard's new leader must compact its log before it serves offsets below %d", due)
	if s.cleaning.Status().Stalled {
		message += "; its compaction has stalled, so repair that broker or transfer the leadership"
	}
	return &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: ReasonNotReady, Message: message}
}
