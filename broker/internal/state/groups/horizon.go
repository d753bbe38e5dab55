package groups

import "math"

// unreadHorizon is the horizon of a group that has read no record, and so needs no tombstone.
const unreadHorizon = math.MaxUint64

// unreadSpan stores unreadHorizon as the first control span. Compaction can be enabled at any time, so groups need a form
// that earlier releases accept. Those drop the span when they load the group.
var unreadSpan span

// initialHorizon returns the horizon of a group at next that has read no record. It is 0 if the shard was never
// compacted and the position already shows that nothing was read.
func (at *shardView) initialHorizon(next uint64) uint64 {
	if at.cleaned > 0 || next > at.first {
		return unreadHorizon
	}
	return 0
}

// readForDelivery reads records that the group may deliver, and updates its horizon.
func (g *group) readForDelivery(from, end uint64, maxRecords, maxBytes int) (readResult, error) {
	page, err := g.at.read(from, end, maxRecords, maxBytes)
	switch unread := g.horizon == unreadHorizon || g.next <= g.at.first; {
	case err != nil:
	case unread && len(page.records) == 0:
		g.horizon = g.at.initialHorizon(page.next)
	case unread || g.at.cleaned < g.horizon:
		g.horizon = g.at.cleaned
	}
	return page, err
}

// skipAbsent passes over the offsets below to, for which page has no record. It counts those as lost at which a tombstone
// for a delivered value may have expired.
func (g *group) skipAbsent(to uint64, page *readResult) {
	if from, end := max(g.next, g.horizon), min(to, page.purged); from < end {
		g.countLoss(g.recordsBetween(from, end))
	}
	g.skipTo(to)
}
