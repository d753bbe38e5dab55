package groups

import (
	"context"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Added shards may have moved the key of a redriven record, and its new shard may have stopped checking this one. The
// record is therefore parked, and its shard checks all others:
//
//  1. Each shard holds the key's records that have not started. They then wait like any record with an older one in
//     another shard's frontier, where a redriven record has rank 0.
//  2. The record is released once no shard has a record of the key in progress.
//
// heldElsewhere is the value of delivery.awaits between these steps. Before the first step, it is noFence.
// Only the redriven flag distinguishes it from a shard count.
const heldElsewhere = 2

// parkRedriven makes a redriven record wait for the other shards if they can have records of its key. r is nil if the
// record has no copy. The caller must not have counted e as blocked.
func (g *group) parkRedriven(e *entry, r *stream.Record) {
	h := &g.handover
	if e.key == 0 || h.known == 0 {
		return
	}
	// No addition moved the key of a record from after the last addition's window. A hold resets h.settled.
	if last := wire.LastRank(h.known); r != nil && h.settled >= last && g.at.history.RankAt(g.at.index, r.Offset, r.TimeMicros) >= last {
		return
	}
	if e.awaits = noFence; e.status != waiting {
		e.status = parked
	}
	h.rewinds++
}

// enqueueRedriven opens a redriven record.
func (g *group) enqueueRedriven(e entry) {
	var r *stream.Record
	if e.key != 0 && g.handover.known != 0 && e.has(copied) {
		r, _ = g.dead.record(e.offset) // the delivery reports a corrupt copy
	}
	g.parkRedriven(&e, r)
	g.enqueue(e)
}

// busyKeys returns those of the requested keys that are in progress on this shard. With m.Hold, their other records
// then wait for the requesting shard.
func (g *group) busyKeys(m *wire.GroupKeyCheck) (busy []uint64) {
	if !g.exists { // a new group checks the other shards anyway
		return nil
	}
	if !g.ordered || g.handover.known == 0 {
		return m.Keys
	}
	// If two shards redrive the same key, the lower shard goes first, and no hold invalidates its redriveCheck.
	goesFirst := g.at.index < m.Shard
	if h := &g.handover; m.Hold {
		h.settled, h.holds, h.rewinds = 0, h.holds+1, h.rewinds+bit(!goesFirst)
	}
	requested := make(map[uint64]bool, len(m.Keys))
	for _, key := range m.Keys {
		requested[key] = true
	}
	// No hold stops the unread records that are never parked. A shard without capacity may be waiting for the
	// requesting shard, so those records must not block the request then.
	allBusy := g.capacity() > 0 && g.hasUnheldUnread()
	for e := range g.entries(func(s *summary) bool { return m.Hold || s.open > s.waiting }) {
		switch {
		case e.key == 0 && g.draining: // the record's key is unknown
			allBusy = true
		case !requested[e.key]:
		case e.status == waiting:
			if m.Hold {
				e.awaits = max(e.awaits, noFence)
			}
		case e.status != parked || e.has(redriven) && goesFirst:
			busy = append(busy, e.key)
		}
	}
	if allBusy {
		return m.Keys
	}
	return busy
}

// redriveCheck asks the other shards about the keys of the parked, redriven records.
type redriveCheck struct {
	request wire.GroupKeyCheck
	shards  uint32
	rewinds uint64
	idle    map[uint64]bool // by requested key; true until a shard reports the key as busy
}

// startRedriveCheck returns nil if no redriven record is parked.
func (g *group) startRedriveCheck() *redriveCheck {
	c := &redriveCheck{
		request: wire.GroupKeyCheck{Shard: g.at.index}, shards: g.handover.known, rewinds: g.handover.rewinds, idle: make(map[uint64]bool),
	}
	for e := range g.entries(hasBlocked) {
		if e.status == parked && e.has(redriven) && len(c.idle) < wire.MaxGroupBatch {
			c.idle[e.key], c.request.Hold = true, c.request.Hold || e.awaits != heldElsewhere
		}
	}
	if c.request.Keys = slices.Sorted(maps.Keys(c.idle)); len(c.idle) == 0 {
		return nil
	}
	return c
}

func (c *redriveCheck) add(busy []uint64) {
	for _, key := range busy {
		if c.idle[key] {
			c.idle[key] = false
		}
	}
}

// completeRedriveCheck releases the records whose keys are idle on all other shards, and reports whether there were any.
func (g *group) completeRedriveCheck(c *redriveCheck) bool {
	h, blocked := &g.handover, g.blocked
	if c.rewinds != h.rewinds {
		return false
	}
	g.release(func(e *entry) bool {
		idle, requested := c.idle[e.key]
		if !requested || e.status != parked || !e.has(redriven) || e.awaits != heldElsewhere && !c.request.Hold {
			return false
		}
		e.awaits = heldElsewhere
		return idle
	})
	if g.blocked == blocked {
		return false
	}
	h.checkDelay, h.checkAt = 0, g.at.stopwatch.ms // the key's next redriven record needs another check
	return true
}

// runRedriveCheck sends a check to the other shards, and reports whether it released a record. A failure needs no
// report, because a later poll checks again.
func (r *request) runRedriveCheck(ctx context.Context, c *redriveCheck, timeout time.Duration) (released bool) {
	err := r.consultSiblings(ctx, timeout, c.shards, wire.GroupSync{Check: &c.request},
		func(s *wire.GroupSettings) { c.add(s.Busy) },
		func(g *group) { released = g.completeRedriveCheck(c) })
	return err == nil && released
}
