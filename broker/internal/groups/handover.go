package groups

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// handoverGraceMS is the time that publishers have to adopt a new shard count. Until it ends, a key's previous shard
	// can still receive the key's records.
	handoverGraceMS = 10_000
	// handoverCheckMS is the interval at which a drained shard asks whether the other shards are drained.
	handoverCheckMS = 1000
)

// handover keeps the order of the keys that move when shards are added to the stream of an ordered group. A shard parks
// the records whose keys belonged to another shard. It releases them when every shard is drained, which means that it
// has finished its other records up to a fence.
type handover struct {
	routed uint32 // the shard count under which the group has been consuming
	target uint32 // the higher count that the stream has now; 0 if no handover is in progress
	// fenceAt is the time at which the shard's tail becomes the fence. It is 0 once fence is set.
	fenceAt, fence uint64
	checkAt        uint64 // the earliest time of the next check of the other shards
}

func (g *group) noticeShards() {
	switch h := &g.handover; {
	case !g.ordered:
		h.routed = max(h.routed, g.at.shards)
	case g.at.shards > max(h.routed, h.target):
		h.target, h.fenceAt = g.at.shards, g.at.now+handoverGraceMS
	case h.fenceAt != 0 && h.fenceAt <= g.at.now:
		h.fenceAt, h.fence = 0, g.at.tail
	}
}

// movedHere reports whether another shard may have unfinished records of a record's key.
func (g *group) movedHere(r *stream.Record) bool {
	return g.handover.target != 0 && r.Keyed && wire.ShardOf(r.Key, true, g.handover.routed, g.at.routing) != g.at.index
}

func (g *group) hasParked() bool {
	for i := 0; g.handover.target != 0 && i < len(g.pages); i++ {
		if g.pages[i].summary().parked > 0 {
			return true
		}
	}
	return false
}

// drainedShards returns the highest shard count for which this shard has finished the records from before the change.
func (g *group) drainedShards() uint32 {
	h := &g.handover
	switch {
	case h.target == 0:
		return max(h.routed, g.at.shards)
	case g.at.index >= h.routed: // the shard had no records before the change
		return h.target
	case h.fenceAt != 0:
		return h.routed
	case g.open >= maxOrderedOpen && g.open == g.blocked: // parked keys fill the group, so it cannot reach the fence
		return h.target
	case g.next < h.fence:
		return h.routed
	}
	for e := range g.entries(func(s *summary) bool { return s.due != never }) {
		if e.offset >= h.fence {
			break
		}
		if !e.isBlocked() {
			return h.routed
		}
	}
	return h.target
}

// startCheck returns the shard count for which a poll must now check the other shards, or 0.
func (g *group) startCheck() uint32 {
	h := &g.handover
	if h.target == 0 || h.checkAt > g.at.now || g.drainedShards() < h.target {
		return 0
	}
	h.checkAt = g.at.now + handoverCheckMS
	return h.target
}

// completeHandover releases the parked keys, after all shards have reported that they are drained for the given count.
func (g *group) completeHandover(shards uint32) {
	if g.handover.target != shards {
		return
	}
	g.handover, g.keys.heads = handover{routed: shards}, nil
	for e := range g.entries(func(s *summary) bool { return s.parked > 0 }) {
		if e.status == parked {
			g.unblock(e)
		}
	}
}
