package groups

import (
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	handoverGraceMS  = uint64(wire.AdoptionGrace / time.Millisecond)
	handoverMarginMS = uint64(wire.AdditionMargin / time.Millisecond)
	// handoverCheckMS is the interval at which a shard with parked keys asks whether the other shards are drained.
	handoverCheckMS = 1000
	// minFenceSpan is the number of offsets after an addition that a fence covers whatever the times of their records.
	minFenceSpan = 10_000
	// seekDelayMS is how long a shard that seeks backwards gives the other shards to do the same.
	seekDelayMS = 2000
)

// handover keeps the order of the keys that moved when shards were added to the stream of an ordered group. The
// additions in the stream's history are identified by the shard count that they led to.
//
// A shard parks a record whose key an addition moved here, until the shards that existed before are drained for that
// addition. A shard is drained once it has finished its records up to a fence, except those that this addition or a
// later one moved. The oldest unfinished addition therefore never waits for a parked record, which rules out a deadlock.
//
// Brokers' wall clocks differ and can step, so the times are readings of the leader's stopwatch.
//
// The zero value is correct at any position, because it assumes nothing to be drained.
type handover struct {
	known     uint32 // the latest addition that the shard has noticed
	noticedAt uint64
	drained   uint32 // the latest addition for which this shard is drained
	fence     uint64 // 1 plus the fence of the addition after drained; 0 until it is set
	released  uint32 // the latest addition for which the other shards are drained
	checkAt   uint64 // the earliest time of the next check of the other shards
	// staleSince is when the stream's history was first found to end before known, or 0.
	staleSince uint64
	stopwatch  uint64 // the ID of the stopwatch that the times are from
	scans      []scan // ordered by addition
}

// stopwatch is a reading of a monotonic clock. Only readings with the same ID are comparable.
type stopwatch struct {
	id uint64
	ms uint64 // at least 1
}

// useStopwatch starts the waits again if another broker or process began them.
func (h *handover) useStopwatch(s stopwatch) {
	if h.stopwatch == s.id {
		return
	}
	if h.stopwatch, h.noticedAt, h.staleSince = s.id, s.ms, 0; h.checkAt != 0 {
		h.checkAt = s.ms + seekDelayMS
	}
}

// advanceHandover notices added shards, and the additions for which this shard has become drained.
func (g *group) advanceHandover() {
	h, latest := &g.handover, g.at.history.Latest()
	if !g.ordered || max(latest, h.known) == 0 {
		return
	}
	if h.useStopwatch(g.at.stopwatch); latest < h.known && !g.forgetLostAdditions() {
		return
	}
	if h.staleSince = 0; latest > h.known {
		h.known, h.noticedAt = latest, g.at.stopwatch.ms
	}
	h.scans = slices.DeleteFunc(h.scans, func(s scan) bool { return s.next <= g.next })
	for h.drained < latest {
		a, _ := g.at.history.After(h.drained)
		if g.at.index < a.From && (!g.setFence(a) || !g.finishedFence(a)) {
			return
		}
		h.drained, h.fence = a.To, 0
	}
}

// forgetLostAdditions handles a history that lacks an addition which the group has noticed. Usually this broker's
// catalog lags, and the group reads no new records until it catches up. A restore or a forced recovery can lose the
// addition permanently, so after a while the handover starts again. forgetLostAdditions reports whether it did.
func (g *group) forgetLostAdditions() bool {
	h := &g.handover
	if h.staleSince == 0 {
		h.staleSince = g.at.stopwatch.ms
	}
	if g.at.stopwatch.ms < h.staleSince+handoverMarginMS {
		return false
	}
	g.restartHandover(g.at.history.Latest())
	return true
}

// restartHandover discards the handover's progress. latest is the last addition in the stream's history.
func (g *group) restartHandover(latest uint32) {
	g.forgetScans()
	for e := range g.entries(nil) {
		e.movedAt = min(e.movedAt, latest)
	}
	g.handover = handover{stopwatch: g.at.stopwatch.id}
	g.releaseParked()
}

// setFence sets the offset above all records that were routed with the count before a, and reports whether it is set.
func (g *group) setFence(a wire.ShardAddition) bool {
	h := &g.handover
	if h.fence != 0 || g.at.stopwatch.ms < h.noticedAt+handoverGraceMS {
		return h.fence != 0
	}
	fence := g.at.tail
	// The tail is always safe, but after an old addition it would hold the moved keys for the whole backlog.
	if least := a.Tail(g.at.index) + minFenceSpan; least < fence {
		offset, err := g.at.offsetAt(a.TimeMicros + wire.AdditionMargin.Microseconds())
		if err != nil {
			return false // the next request tries again
		}
		fence = max(least, offset)
	}
	h.fence = 1 + fence
	return true
}

// finishedFence reports whether the records below the fence are finished, except those that wait for a or later additions.
func (g *group) finishedFence(a wire.ShardAddition) bool {
	h := &g.handover
	fence := h.fence - 1
	if max(g.next, h.scanned(a.To)) < fence {
		return false
	}
	for e := range g.entries(func(s *summary) bool { return s.due != never || s.parked > 0 && h.released < h.drained }) {
		if e.offset >= fence {
			break
		}
		if e.status != waiting && e.movedAt < a.To {
			return false
		}
	}
	return true
}

// rewindHandover starts the handover again after a seek backwards.
func (g *group) rewindHandover() {
	if h := &g.handover; h.known != 0 {
		h.drained, h.fence, h.released, h.scans, h.checkAt = 0, 0, 0, nil, g.at.stopwatch.ms+seekDelayMS
	}
}

// awaitedAddition returns the addition that moved a record's key here, or 0 if the record need not wait for one.
func (g *group) awaitedAddition(r *stream.Record) uint32 {
	if h := &g.handover; h.released < h.known && r.Keyed {
		if shards, _ := g.at.history.Moves(r.Key, g.at.routing, g.at.index, r.Offset); shards > h.released {
			return shards
		}
	}
	return 0
}

func (g *group) hasParked() bool {
	for i := 0; g.handover.released < g.handover.known && i < len(g.pages); i++ {
		if g.pages[i].summary().parked > 0 {
			return true
		}
	}
	return false
}

// historyLags reports whether the log can have records that were routed with a count which this broker does not know.
func (g *group) historyLags() bool {
	return g.handover.staleSince != 0 || g.ordered && g.at.pendingShards > g.at.shards
}

// awaitsHandover reports whether records can become available without a change to this shard.
func (g *group) awaitsHandover() bool { return g.historyLags() || g.hasParked() }

// startCheck returns the addition for which a poll must now check the other shards, and whether there is one.
func (g *group) startCheck() (wire.ShardAddition, bool) {
	h := &g.handover
	if h.checkAt > g.at.stopwatch.ms || !g.hasParked() {
		return wire.ShardAddition{}, false
	}
	h.checkAt = g.at.stopwatch.ms + handoverCheckMS
	return g.at.history.After(h.released)
}

// completeHandover releases the keys that an addition moved, after the other shards have reported that they are drained.
func (g *group) completeHandover(a wire.ShardAddition) {
	h := &g.handover
	if next, _ := g.at.history.After(h.released); next.To == a.To && a.To <= h.known {
		h.released, h.checkAt = a.To, 0
		g.releaseParked()
	}
}

func (g *group) releaseParked() {
	g.keys.heads = nil
	for e := range g.entries(func(s *summary) bool { return s.parked > 0 }) {
		if e.status == parked && e.movedAt <= g.handover.released {
			g.unblock(e)
		}
	}
}
