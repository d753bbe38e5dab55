package groups

import (
	"maps"
	"slices"

	"felix.dev/felix/broker/wire"
)

// frontier describes the shard's unfinished records to the other shards of an ordered group.
func (g *group) frontier() (*wire.GroupFrontier, error) {
	if !g.ordered || g.draining { // the keys of the unfinished records are unknown
		return new(wire.GroupFrontier), nil
	}
	f := &wire.GroupFrontier{Fenced: g.handover.fenced, Heads: make(map[uint64]wire.Rank)}
	f.Settled = min(wire.LastRank(f.Fenced), g.at.history.RankAt(g.at.index, g.at.tail, int64(g.at.now)*1000-1))
	list := func(key uint64, rank wire.Rank) {
		if listed, ok := f.Heads[key]; key != 0 && (!ok || rank < listed) {
			f.Heads[key], f.Settled = rank, min(f.Settled, rank)
		}
	}
	retried := 0
	for e := range g.entries(func(s *summary) bool { return s.open > s.waiting }) {
		if e.status != waiting {
			list(e.key, e.rank)
			retried += int(bit(e.wasRetried()))
		}
	}
	var err error
	if f.Unlisted, err = g.listUnread(list); err != nil {
		return nil, err
	}
	f.Settled = min(f.Settled, f.Unlisted)
	if limit := maxFrontierHeads + max(retried-maxOpen, 0); len(f.Heads) > limit {
		f.Unlisted = min(f.Unlisted, slices.Sorted(maps.Values(f.Heads))[limit])
	}
	maps.DeleteFunc(f.Heads, func(_ uint64, rank wire.Rank) bool { return rank >= f.Unlisted })
	// A shard that is full of blocked records cannot read up to its fence, and may be waiting for the shard that asks.
	// Append times then order its unread records.
	if g.blocked == g.open && g.open >= maxOrderedOpen {
		f.Fenced = g.handover.known
	}
	return f, nil
}

// listUnread lists the first unread records, so that other shards need not wait for this one's next poll. It returns a
// lower limit for the ranks of the rest. It ranks by position, because a full shard can only read in that order.
func (g *group) listUnread(list func(key uint64, rank wire.Rank)) (rest wire.Rank, err error) {
	for from, found := g.next, false; from < g.at.tail; {
		if found {
			return rest, nil
		}
		page, err := g.at.read(from, g.at.tail, minScanRecords, maxFrontierReadBytes)
		if err != nil || page.next <= from {
			return 0, err
		}
		for i := range page.records {
			r := &page.records[i]
			rest = g.at.history.RankAt(g.at.index, r.Offset, r.TimeMicros)
			list(keyHash(r), rest)
		}
		from, found = page.next, len(page.records) > 0
	}
	return wire.MaxRank, nil
}

// check compares the records that await other shards with the frontiers of those shards.
type check struct {
	shards         uint32 // the shards to ask are those below this count
	end            uint64 // records from this offset on were read after the check began, so a frontier may predate them
	rewinds, holds uint64
	nextAt         uint64 // the value of handover.checkAt that the check set
	// others combines the frontiers. Its heads are limited to the keys of the awaiting records.
	others   wire.GroupFrontier
	redriven *redriveCheck // nil if no redriven record is parked

	missing  uint32      // the number of frontiers that have not been added
	unlisted []wire.Rank // by shard; 0 while its frontier is missing
	history  wire.ShardHistory
	moved    map[arrival]movedKey
	routed   bool // a current catalog has confirmed, after the check began, that the stream is Routed
}

// startCheck returns the check that a poll must now run, or nil if none is due.
func (g *group) startCheck() *check {
	h := &g.handover
	if h.checkAt > g.at.stopwatch.ms || !g.hasParked() || g.at.history.Latest() != h.known {
		return nil
	}
	h.checkAt = g.at.stopwatch.ms + handoverCheckMS
	c := &check{
		shards: g.at.history[len(g.at.history)-1].From, end: g.next, rewinds: h.rewinds, holds: h.holds, nextAt: h.checkAt, redriven: g.startRedriveCheck(),
		others: wire.GroupFrontier{Unlisted: wire.MaxRank, Settled: wire.LastRank(h.known), Fenced: h.known, Heads: make(map[uint64]wire.Rank)},
	}
	c.unlisted, c.history, c.moved = make([]wire.Rank, c.shards), g.at.history, g.movedKeys()
	if c.missing = c.shards; g.at.index < c.shards {
		c.missing--
	}
	for e := range g.entries(hasBlocked) {
		if e.awaits != 0 {
			c.others.Heads[e.key] = wire.MaxRank
		}
	}
	return c
}

func hasBlocked(s *summary) bool { return s.parked+s.waiting > 0 }

func (c *check) add(shard uint32, f *wire.GroupFrontier) {
	c.unlisted[shard], c.missing = f.Unlisted, c.missing-1
	o := &c.others
	o.Unlisted, o.Settled, o.Fenced = min(o.Unlisted, f.Unlisted), min(o.Settled, f.Settled), min(o.Fenced, f.Fenced)
	for key, rank := range f.Heads {
		if rank < o.Heads[key] {
			o.Heads[key] = rank
		}
	}
}

// clears reports whether no other shard has an older unfinished record of e's key.
func (c *check) clears(e *entry) bool {
	return !e.has(redriven) && e.offset < c.end && (c.clearsByRank(e) || c.routed && c.rangesFinished(arrival{e.key, e.awaits}))
}

func (c *check) clearsByRank(e *entry) bool {
	o := &c.others
	return c.missing == 0 && e.awaits <= max(o.Fenced, noFence) && e.rank <= min(o.Unlisted, o.Heads[e.key])
}

// completeCheck releases the records that c clears. It returns the delay before the next check, which is 0 if a record
// became available.
func (g *group) completeCheck(c *check) (delayMS uint64) {
	h, blocked := &g.handover, g.blocked
	if c.rewinds != h.rewinds || c.holds != h.holds || h.known == 0 {
		if h.checkAt != c.nextAt { // a seek or a later check has set the time
			return handoverCheckMS
		}
		h.checkAt = g.at.stopwatch.ms + minCheckMS
		return minCheckMS
	}
	if c.missing == 0 {
		h.settled = max(h.settled, c.others.Settled)
	}
	g.release(c.clears)
	if h.checkDelay = min(max(2*h.checkDelay, minCheckMS), handoverCheckMS); g.blocked < blocked {
		h.checkDelay = 0
	}
	h.checkAt = g.at.stopwatch.ms + h.checkDelay
	return h.checkDelay
}

// release ends the wait for other shards of the settled records, and of those for which isClear returns true.
func (g *group) release(isClear func(*entry) bool) {
	g.keys.heads = nil
	for e := range g.entries(hasBlocked) {
		if e.awaits != 0 && (e.rank <= g.handover.settled && !e.has(redriven) || isClear(e)) {
			if e.awaits = 0; e.status == parked {
				g.unblock(e)
			}
		}
	}
}
