package stream

import "time"

const (
	// cleanerWaitPerByte makes the delay proportional to the size of a publish, so that light publishers hardly notice it.
	cleanerWaitPerByte = time.Microsecond
	// maxCleanerWait is far below the time for which a publish waits for the shard's ingress budget. Delayed publishes
	// occupy that budget, so a longer delay would make others fail.
	maxCleanerWait = 250 * time.Millisecond
)

// delaysPublishes reports whether a publish may have to wait for a subscriber or the cleaner.
func (s *Shard) delaysPublishes() bool { return s.blockers.active() || s.isOverflowing() }

func (s *Shard) isCompacted() bool { return s.cleaning.tombstoneLifetime.Load() > 0 }

func (s *Shard) isOverflowing() bool { return s.isCompacted() && s.store.overflowing() }

// IsOverflowing returns log.Stats().Overflowing. It prefers the log's Overflowing method, which is cheaper.
func IsOverflowing(log Log) bool {
	if l, ok := log.(interface{ Overflowing() bool }); ok {
		return l.Overflowing()
	}
	return log.Stats().Overflowing
}

// waitForCleaner delays publishes while the log has too many uncompacted records. Only the shard's writer calls it.
func (s *Shard) waitForCleaner(publishes []*Publish) {
	if publishes[0].queuedAt.IsZero() || !s.isOverflowing() {
		return
	}
	var wait time.Duration
	for _, p := range publishes {
		wait += time.Duration(p.Room()) * cleanerWaitPerByte
	}
	deadline := time.Now().Add(min(wait, maxCleanerWait-max(s.cfg.Now().Sub(publishes[0].queuedAt), 0)))
	s.blockers.waiting.Store(true)
	defer s.blockers.waiting.Store(false)
	for s.isOverflowing() && time.Now().Before(deadline) {
		if closing := s.blockers.wait(time.Until(deadline), s.closing); closing {
			return
		}
	}
}
