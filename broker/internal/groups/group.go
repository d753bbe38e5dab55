package groups

import (
	"cmp"
	"slices"

	"felix.dev/felix/broker/wire"
)

// status is the state of an open record, which is one that was delivered but is not yet acknowledged or dead-lettered.
// The values are part of the stored format.
type status uint8

const (
	available status = iota // ready for the next poll
	claimed                 // delivered to a consumer, which must acknowledge it by the deadline
	delayed                 // nacked with a delay, and unavailable until the deadline
	reserved                // claimed by a consumer that reconnected; redelivered on its new connection
	finished                // acknowledged or dropped, and about to be removed from group.open; never stored
)

// owner identifies a named consumer (member is a hash of its subject and name) on one connection. It is zero for an
// anonymous consumer.
type owner struct{ member, connection uint64 }

// delivery is the state of an open record. Records that were claimed together have equal values.
type delivery struct {
	status status
	// redriven is set if the record was moved back from the dead-letter list.
	redriven bool
	attempts uint32
	deadline uint64 // end of the claim or delay in Unix milliseconds; 0 if the status is available
	skipped  uint64 // number of offsets just before this record that were passed over without delivery
	owner    owner
}

func (d *delivery) set(s status, deadline uint64) {
	d.status, d.deadline, d.owner = s, deadline, owner{}
}

type entry struct {
	offset uint64
	delivery
}

// group is the state of a consumer group on one shard.
type group struct {
	exists      bool
	next        uint64   // the first offset that was never delivered
	skipped     uint64   // offsets passed over since the last new record; reported with the next one
	open        []entry  // records that were delivered but are not finished, ordered by offset
	deadLetters []uint64 // offsets of the dead letters, ascending
	reclaims    []owner  // for each named consumer, the last connection that took over its claims; oldest first
}

// shardView is the time and the shard's offset range at which requests are applied.
type shardView struct {
	now          uint64 // Unix milliseconds
	oldest, tail uint64
	// between counts the offsets in a range, excluding the gaps that a restore left.
	between func(from, to uint64) uint64
}

func (g *group) search(offset uint64) (int, bool) {
	return slices.BinarySearchFunc(g.open, offset, func(e entry, o uint64) int { return cmp.Compare(e.offset, o) })
}

func (g *group) find(offset uint64) *entry {
	if i, ok := g.search(offset); ok && g.open[i].status != finished {
		return &g.open[i]
	}
	return nil
}

func (g *group) compact() {
	g.open = slices.DeleteFunc(g.open, func(e entry) bool { return e.status == finished })
}

// advance expires claims and delays, and finishes the unclaimed records that retention has removed.
func (g *group) advance(at shardView) {
	var lost uint64
	for i := range g.open {
		e := &g.open[i]
		if e.deadline <= at.now {
			e.set(available, 0)
		}
		switch {
		case e.offset < at.oldest && e.status != claimed:
			e.status = finished
			if !e.redriven {
				lost += 1 + e.skipped
			}
		case e.status == available:
			e.skipped, lost = e.skipped+lost, 0
		}
	}
	g.compact()
	g.skipped += lost
	if g.exists {
		g.skipTo(at.oldest)
	}
}

func (g *group) skipTo(offset uint64) {
	if offset > g.next {
		g.skipped += offset - g.next
		g.next = offset
	}
}

// cursor returns the offset below which all records are finished, except redriven ones.
func (g *group) cursor() uint64 {
	for i := range g.open {
		if !g.open[i].redriven {
			return g.open[i].offset
		}
	}
	return g.next
}

func (g *group) seek(at shardView, start wire.Start, ifNew bool) (offset uint64, moved bool, err error) {
	if ifNew && g.exists {
		return g.cursor(), false, nil
	}
	switch start.Kind {
	case wire.StartEarliest:
		offset = at.oldest
	case wire.StartLatest:
		offset = at.tail
	case wire.StartOffset:
		if offset = start.Offset; offset < at.oldest || offset > at.tail {
			return 0, false, invalidError("offset %d is outside the shard's range, %d to %d", offset, at.oldest, at.tail)
		}
	}
	// Keep redriven records below the new offset. They have left the dead-letter list and would otherwise be lost.
	g.open = slices.DeleteFunc(g.open, func(e entry) bool { return !e.redriven || e.offset >= offset })
	for i := range g.open {
		g.open[i].delivery = delivery{redriven: true}
	}
	g.exists, g.next, g.skipped = true, offset, 0
	return offset, true, nil
}

func (g *group) describe(at shardView) *wire.GroupInfo {
	info := &wire.GroupInfo{Tail: at.tail, DeadLetters: uint64(len(g.deadLetters))}
	info.Lag = uint64(len(g.open)) + at.between(max(g.next, at.oldest), at.tail)
	if g.exists {
		info.Committed = new(g.cursor())
	}
	for i := range g.open {
		if g.open[i].status == available {
			info.Owed++
		} else {
			info.InFlight++
		}
	}
	return info
}

// deliverable reports whether a poll could claim a record.
func (g *group) deliverable(at shardView) bool {
	return g.next < at.tail && len(g.open) < maxOpen || slices.ContainsFunc(g.open, func(e entry) bool { return e.status == available })
}

// nextDeadline returns the time at which the first claim or delay ends, or 0 if there is none.
func (g *group) nextDeadline() (first uint64) {
	for i := range g.open {
		if d := g.open[i].deadline; d != 0 && (first == 0 || d < first) {
			first = d
		}
	}
	return first
}
