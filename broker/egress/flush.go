package egress

import (
	"time"

	"felix.dev/felix/broker/stream"
)

// planFlush decides whether the records after p may be delayed to share a write. They may if p has several records,
// which indicates a busy shard. A backlog is not delayed, nor is a record that follows a pause of FlushDelay.
func (f *feeder) planFlush(p stream.Piece) {
	f.busyUntil, f.flushAt = time.Time{}, time.Time{}
	if delay := f.engine.cfg.FlushDelay; delay > 0 && p.Records > 1 && p.Next >= f.sub.Shard().Mark() {
		f.busyUntil = time.Now().Add(delay)
	}
}

// batching reports whether the feeder has pending records that should wait for further records. The first pending
// record starts the delay.
func (f *feeder) batching() bool {
	if f.busyUntil.IsZero() || !f.sub.HasPartialBatch(f.pieceBytes()) {
		return false
	}
	now := time.Now()
	if f.flushAt.IsZero() && now.Before(f.busyUntil) {
		f.flushAt = now.Add(f.engine.cfg.FlushDelay)
		if f.state == running { // the first record may have arrived at any time during the last write
			f.flushAt = f.busyUntil
		}
	}
	return now.Before(f.flushAt)
}

// deferFlush reports whether f is batching, and if so ensures that the group is flushed in time. The caller holds mu.
func (g *group) deferFlush(f *feeder) bool {
	if !f.batching() {
		return false
	}
	if g.flushAt.IsZero() || f.flushAt.Before(g.flushAt) {
		g.flushAt = f.flushAt
		f.engine.timers.At(f.flushAt, g.flush)
	}
	return true
}

// flush ends the wait of all parked feeders, so that they share one timer.
func (g *group) flush() {
	g.mu.Lock()
	if g.flushAt.IsZero() || time.Until(g.flushAt) > 0 { // an earlier timer has replaced this one
		g.mu.Unlock()
		return
	}
	g.flushAt = time.Time{}
	for _, f := range g.parked {
		if !f.flushAt.IsZero() {
			f.busyUntil = time.Time{}
		}
	}
	g.mu.Unlock()
	g.Wake()
}
