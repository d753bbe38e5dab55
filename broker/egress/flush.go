package egress

import (
	"time"

	"felix.dev/felix/broker/stream"
)

// planFlush sets the time until which the records after p may wait. They wait only if p has several records, which
// indicates a busy shard, and only if none of them is committed yet, so that no record waits longer than FlushDelay.
func (f *feeder) planFlush(p stream.Piece) {
	f.flushAt = time.Time{}
	if delay := f.engine.cfg.FlushDelay; delay > 0 && p.Records > 1 && p.Next >= f.sub.Shard().Mark() {
		f.flushAt = time.Now().Add(delay)
	}
}

// batching reports whether the feeder has pending records that should wait for more.
func (f *feeder) batching() bool {
	return !f.flushAt.IsZero() && time.Until(f.flushAt) > 0 && f.sub.HasPartialBatch(f.lane.pieceBytes(&f.engine.cfg))
}

// deferFlush reports whether f is batching, and if so ensures that the group is flushed in time. The caller holds mu.
func (g *group) deferFlush(f *feeder) bool {
	if !f.batching() {
		return false
	}
	if g.flushAt.IsZero() || f.flushAt.Before(g.flushAt) {
		g.stopFlush()
		g.flushAt, g.flushTimer = f.flushAt, time.AfterFunc(time.Until(f.flushAt), g.flush)
	}
	return true
}

// flush ends the wait of all parked feeders, so that a group needs only one timer.
func (g *group) flush() {
	g.mu.Lock()
	g.stopFlush()
	for _, f := range g.parked {
		f.flushAt = time.Time{}
	}
	g.mu.Unlock()
	g.Wake()
}

// stopFlush cancels the timer. The caller holds mu.
func (g *group) stopFlush() {
	if g.flushTimer != nil {
		g.flushTimer.Stop()
	}
	g.flushAt, g.flushTimer = time.Time{}, nil
}
