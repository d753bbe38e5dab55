package cleaner

import (
	"context"
	"math"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/seglog"
)

const (
	// A log may grow by ceilingFactor times its size limit, and at least by minCeilingBytes, until a compaction finishes.
	// That bounds it while the cleaner is paused, hangs or is too slow.
	ceilingFactor, minCeilingBytes = 4, 1 << 30
	// urgentDivisor is how many times smaller a log must be to interrupt the pass of another.
	urgentDivisor = 4
)

// sizeLimit is a leader's state for applying a shard's size limit after compaction.
type sizeLimit struct {
	decided int64 // the limit at the last decision
	applied int64 // the limit at the last decision whose passes have finished

	ceiling int64
	// The ceiling is valid for this limit, until a compaction finishes beyond this offset.
	ceilingLimit   int64
	ceilingCleaned uint64
}

// suspend makes the limit remove nothing below the ceiling, until the passes of another decision have finished.
func (l *sizeLimit) suspend() { l.decided, l.applied = 0, 0 }

// update returns what the limit may remove. settled reports that the passes of the last decision have finished.
func (l *sizeLimit) update(limit, logBytes int64, cleaned uint64, settled bool) seglog.Eviction {
	if limit == 0 {
		*l = sizeLimit{}
		return seglog.Eviction{}
	}
	if settled {
		l.applied = l.decided
	}
	if limit != l.ceilingLimit || settled && cleaned != l.ceilingCleaned {
		growth := ceilingFactor * min(limit, math.MaxInt64/(2*ceilingFactor))
		l.ceiling, l.ceilingLimit, l.ceilingCleaned = logBytes+max(growth, minCeilingBytes), limit, cleaned
	}
	return seglog.Eviction{MinLimit: l.applied, Ceiling: l.ceiling}
}

// sizeBasis determines the size that counts toward a log's limit, so that the cleaner need not read an unchanged log.
type sizeBasis struct {
	oldest   uint64
	marks    seglog.CompactionMarks
	eviction seglog.Eviction
}

func (c *cleaner) retention(s *shard) seglog.Retention {
	if e := c.Streams.Stored(s.name); e != nil {
		return backend.ShardRetention(&e.Spec)
	}
	return seglog.Retention{}
}

// applySizeLimit tells the log what its size limit may remove.
func (c *cleaner) applySizeLimit(s *shard) {
	var e seglog.Eviction
	switch limit := c.retention(s).MaxBytes; {
	case !s.leads, s.Role().Standby, s.status.Paused == string(pauseDisabled): // a copy removes only what its source has removed
		if s.limit = (sizeLimit{}); !s.leads {
			s.measured = measurement{}
		}
	case s.status.Stalled:
		e.Ceiling = limit
	default:
		e = s.limit.update(limit, s.Segments.Stats().Bytes, s.extent.marks.Cleaned, s.settled())
		e.Uncompactable = s.measured.YoungBytes
	}
	basis := sizeBasis{s.extent.oldest, s.extent.marks, e}
	if basis == s.counted {
		return
	}
	s.Segments.SetEviction(e)
	s.CheckSizeSoon()
	s.counted, s.status.CountedBytes = basis, 0
	if e != (seglog.Eviction{}) { // only a leader with a limit needs the size, which can cost a read
		s.status.CountedBytes, _ = s.Segments.CountedBytes() // retention reports the error
	}
}

// visitUrgent compacts small logs that have outgrown their size limits in the middle of a large log's pass. They would
// otherwise grow, and delay their publishers, for as long as that pass takes.
func (c *cleaner) visitUrgent(ctx context.Context, large *shard) {
	if c.interrupted != nil {
		c.interrupted.Cleaning().NoteProgress()
		return
	}
	select {
	case <-c.CompactionDue:
	default:
		return
	}
	c.interrupted, c.missedWake = large, true
	defer func() { c.interrupted = nil }()
	maxBytes := large.Segments.Stats().Bytes / urgentDivisor
	for _, s := range c.findShards() {
		switch st := s.Segments.Stats(); {
		case s.Shard == large.Shard, !st.Overflowing, ctx.Err() != nil:
		case st.Bytes <= maxBytes:
			c.visit(ctx, s)
		default: // a shard that must wait still needs a ceiling
			c.observeRole(s)
			c.applySizeLimit(s)
		}
	}
}
