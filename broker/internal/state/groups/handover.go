package groups

import (
	"cmp"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	handoverGraceMS  = uint64(wire.AdoptionGrace / time.Millisecond)
	handoverMarginMS = uint64(wire.AdditionMargin / time.Millisecond)
	// A shard with parked keys checks the other shards. While that releases no key, the interval doubles from minCheckMS
	// to handoverCheckMS.
	minCheckMS      = 10
	handoverCheckMS = 1000
	// catalogCheckMS is how often a waiting poll checks whether its broker has learned of added shards.
	catalogCheckMS = 50
	// noFence is the value of delivery.awaits for a record that waits for no fence. No addition leads to one shard.
	noFence = 1
	// minFenceSpan is the number of offsets after an addition that a fence covers whatever the times of their records.
	minFenceSpan = 10_000
	// seekDelayMS is how long a shard that seeks backwards gives the other shards to do the same.
	seekDelayMS = 2000
)

// handover keeps the order of the keys that moved when shards were added to the stream of an ordered group. The
// additions in the stream's history are identified by the shard count that they led to.
//
// Each keyed record has a [wire.Rank]. A shard parks a record until a check finds that no other shard has an unfinished
// record of the same key with a lower rank. The head with the lowest rank never waits for another, which rules out a
// deadlock. Checks end when the other shards have finished their records from within wire.AdoptionWindow.
//
// If the stream's routing moved the key, the record also waits until the other shards have read up to a fence, because
// a publisher's earlier records can be appended after its later ones. A Routed stream needs less: see movedkeys.go.
//
// Brokers' wall clocks differ and can step, so the times are readings of the leader's stopwatch.
//
// The zero value is correct at any position, because it assumes nothing to be finished.
type handover struct {
	known      uint32 // the latest addition that the shard has noticed
	noticedAt  uint64
	fenced     uint32    // the latest addition whose fence this shard has read up to
	fence      uint64    // 1 plus the fence of the addition after fenced; 0 until it is set
	settled    wire.Rank // records up to this rank need no check
	checkAt    uint64    // the earliest time of the next check of the other shards
	checkDelay uint64    // the interval before that check
	rewinds    uint64    // counts the events that invalidate a running check
	holds      uint64    // counts the holds of other shards, which invalidate a check but not its redriveCheck
	// staleSince is when the stream's history was first found to end before known, or 0.
	staleSince uint64
	stopwatch  uint64 // the ID of the stopwatch that the times are from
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

// advanceHandover notices added shards, and the additions whose fences this shard has reached.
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
	if g.at.index == 0 && len(g.at.history) == 1 && g.at.history[0].From == 1 && h.settled < wire.LastRank(latest) {
		// No other shard has older records. Records can still be parked for a later addition that was lost.
		h.settled = wire.LastRank(latest)
		g.release(func(*entry) bool { return false })
	}
	for h.fenced < latest {
		a, _ := g.at.history.After(h.fenced)
		if g.at.index < a.From && (!g.setFence(a) || g.next < h.fence-1) {
			return
		}
		h.fenced, h.fence = a.To, 0
	}
}

// forgetLostAdditions handles a history that lacks an addition which the group has noticed. Usually this broker's
// catalog lags, and the group reads no new records until it catches up. A restore or a forced recovery can lose the
// addition permanently, so after a while the handover starts again. forgetLostAdditions reports whether it did.
func (g *group) forgetLostAdditions() bool {
	h := &g.handover
	h.staleSince = cmp.Or(h.staleSince, g.at.stopwatch.ms)
	if g.at.stopwatch.ms < h.staleSince+handoverMarginMS {
		return false
	}
	g.restartHandover(g.at.history.Latest())
	return true
}

// restartHandover discards the handover's progress. latest is the last addition in the stream's history.
func (g *group) restartHandover(latest uint32) {
	g.handover = handover{stopwatch: g.at.stopwatch.id, rewinds: g.handover.rewinds + 1}
	for e := range g.entries(nil) {
		e.rank, e.awaits = min(e.rank, wire.LastRank(latest)), min(e.awaits, max(latest, noFence))
		if e.has(redriven) { // the other shards restart too, and forget their holds
			e.awaits = min(e.awaits, noFence)
		}
	}
	g.release(func(*entry) bool { return latest == 0 })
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

// rewindHandover starts the handover again after a seek backwards.
func (g *group) rewindHandover() {
	if h := &g.handover; h.known != 0 {
		h.fenced, h.fence, h.settled, h.checkAt = 0, 0, 0, g.at.stopwatch.ms+seekDelayMS
		h.rewinds++
	}
}

// rankRecord sets the rank of a new keyed record, and parks it if another shard may have older records of its key.
func (g *group) rankRecord(e *entry, r *stream.Record) {
	h := &g.handover
	if e.rank = g.at.history.RankAt(g.at.index, r.Offset, r.TimeMicros); e.rank == 0 {
		return
	}
	rank, arrived := g.at.history.Rank(g.at.routing, g.at.index, r.Offset, &r.Attributes)
	// Past the window and the fence, all records have the same rank, so that the other shards become settled.
	if shards := rank.Shards(); e.rank < wire.LastRank(shards) || h.fenced < shards {
		e.rank = rank
	}
	if e.rank > h.settled && (arrived != 0 || !g.isUnmoved(r)) {
		e.status, e.awaits = parked, max(arrived, noFence)
	}
}

func isParked(e entry) bool { return e.status == parked }

func (g *group) hasParked() bool {
	for i := 0; g.handover.known != 0 && g.blocked > 0 && i < len(g.pages); i++ {
		if p := &g.pages[i]; !p.decoded && p.atLoad.parked > 0 || p.decoded && slices.ContainsFunc(p.entries, isParked) {
			return true
		}
	}
	return false
}

// historyLags reports whether the log can have records that were routed with a count which this broker does not know.
func (g *group) historyLags() bool {
	return g.handover.staleSince != 0 || g.ordered && g.at.pendingShards > g.at.shards
}
