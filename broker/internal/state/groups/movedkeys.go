package groups

import (
	"cmp"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/rules/shardplan"
)

// On a Routed stream, a key's older records are all in the earlier ranges of its chain, and those ranges are sealed. A
// check can therefore release a moved key without fences, append times or the other shards' frontiers. Ranks and fences
// are maintained as for any stream, because the stream can stop being Routed at any time.

// maxKeyReads limits the reads with which one check finds the keys of its records.
const maxKeyReads = 8

// arrival identifies the records of a key that follow its move to this shard.
type arrival struct {
	key    uint64
	shards uint32 // the count that moved the key
}

// movedKey is what the records of an arrival wait for.
type movedKey struct {
	earlier []shardplan.Range
	newest  entry
}

func (at *shardView) layout() shardplan.Layout {
	return shardplan.Layout{Shards: at.shards, Routing: at.routing, History: at.history, Routed: at.routed}
}

// isUnmoved reports whether a record is in the first range of its key on a Routed stream. A lagging catalog suffices: a
// record outside the chain has a lower rank only if it precedes an addition, and it cleared Routed before that addition.
func (g *group) isUnmoved(r *stream.Record) bool {
	if !g.at.routed || r.HasProducerTime {
		return false
	}
	first := g.at.layout().Chain(r.Key)[0]
	return first.Shard == g.at.index && r.Offset < first.End
}

// movedKeys returns the arrivals that await other shards, or nil unless the stream is Routed.
func (g *group) movedKeys() map[arrival]movedKey {
	if !g.at.routed {
		return nil
	}
	moved, ranges := make(map[arrival]movedKey), rangeFinder{g: g}
	for e := range g.entries(hasBlocked) {
		if e.awaits <= noFence || e.has(redriven) {
			continue
		}
		a := arrival{e.key, e.awaits}
		m, listed := moved[a]
		if m.newest = *e; !listed {
			m.earlier = ranges.before(e.offset)
		}
		moved[a] = m
	}
	return moved
}

// rangeFinder finds the earlier ranges of open records, in the order of their offsets. It reads their keys from the log.
type rangeFinder struct {
	g       *group
	barrier []shardplan.Range
	until   uint64 // the barrier applies below this offset
	page    readResult
	reads   int
}

// before returns the ranges of other shards that precede a record. Without the record's key, it returns those of all keys.
func (f *rangeFinder) before(offset uint64) []shardplan.Range {
	at := &f.g.at
	if offset >= f.until {
		f.barrier, f.until = at.layout().Barrier(at.index, offset)
	}
	if len(f.barrier) > 1 && offset >= f.page.next && f.reads < maxKeyReads {
		f.reads++
		f.page, _ = at.read(offset, f.g.next, minScanRecords, maxFrontierReadBytes) // the record's delivery reports a failure
	}
	i, found := slices.BinarySearchFunc(f.page.records, offset, func(r stream.Record, offset uint64) int { return cmp.Compare(r.Offset, offset) })
	if !found {
		return f.barrier
	}
	var earlier []shardplan.Range
	for _, r := range at.layout().Chain(f.page.records[i].Key) {
		if r.Shard != at.index {
			earlier = append(earlier, r)
		} else if offset < r.End {
			break
		}
	}
	return earlier
}

// rangesFinished reports whether the frontiers show that a moved key has no unfinished record in its earlier ranges.
func (c *check) rangesFinished(a arrival) bool {
	m, ok := c.moved[a]
	return ok && c.others.Heads[a.key].Shards() >= a.shards && !slices.ContainsFunc(m.earlier, func(r shardplan.Range) bool {
		return r.Shard >= c.shards || c.unlisted[r.Shard].Shards() < c.history.RankAt(r.Shard, r.End, 0).Shards()
	})
}

// needsRouted reports whether the check would release more records if the stream were confirmed to be Routed.
func (c *check) needsRouted() bool {
	for a, m := range c.moved {
		if c.rangesFinished(a) && !c.clearsByRank(&m.newest) {
			return true
		}
	}
	return false
}

// hasUnheldUnread reports whether the shard has unread records that are never parked, although their keys may move later.
func (g *group) hasUnheldUnread() bool {
	rank := g.at.history.RankAt(g.at.index, g.next, 0)
	return g.next < g.at.tail && (rank == 0 || g.at.routed && rank.Shards() < g.handover.known)
}
