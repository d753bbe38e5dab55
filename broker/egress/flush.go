package egress

import (
	"time"

	"felix.dev/felix/broker/stream"
)

// planFlush decides whether the records after p may be delayed for batching. It allows a delay if p has several
// records, which indicates a busy shard. A backlog is never delayed, nor is a record that follows a pause of
// FlushDelay.
func (f *feeder) planFlush(p stream.Piece) {
	f.busyUntil, f.flushAt = time.Time{}, time.Time{}
	if delay := f.engine.cfg.FlushDelay; delay > 0 && p.Records > 1 && p.Next >= f.sub.Shard().Mark() {
		f.busyUntil = time.Now().Add(delay)
	}
}

// batching reports whether the feeder should delay its pending records to batch them with later ones. The first pending
// record starts the delay.
func (f *feeder) batching() bool {
	if f.busyUntil.IsZero() || !f.sub.HasPartialBatch(f.pieceBytes()) {
		return false
	}
	now := time.Now()
	if f.flushAt.IsZero() && now.Before(f.busyUntil) {
		f.flushAt = now.Add(f.engine.cfg.FlushDelay)
		if f.state == running { // the record may have waited since the last write began, so count from then
			f.flushAt = f.busyUntil
		}
	}
	return now.Before(f.flushAt)
}

// deferFlush reports whether f is delaying records, and if so schedules the group's flush. The caller holds mu.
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

// flush ends the batching delay of all the group's parked feeders at once, so that the group needs only one timer.
func (g *group) flush() {
	g.mu.Lock()
	if g.flushAt.IsZero() || time.Until(g.flushAt) > 0 { // this timer is stale, because the group was flushed earlier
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
