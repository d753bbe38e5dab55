package groups

import (
	"cmp"
	"math"
	"slices"
)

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
	if g.compactedAtStart == unreadHorizon {
		g.compactedAtStart = g.at.compacted
	}
	switch unread := g.horizon == unreadHorizon || g.next <= g.at.first; {
	case err != nil:
	case unread && len(page.records) == 0:
		g.horizon = g.at.initialHorizon(page.next)
	case unread || g.at.cleaned < g.horizon:
		g.horizon = g.at.cleaned
	}
	return page, err
}

// skipAbsent passes over the offsets below to, for which page has no record. Those that compaction has reached since the
// group's start are lost. So are those at which a tombstone for a delivered value may have expired.
//
// A poll reports only the latter, because consumers react by discarding their keys and reading from the start. That would
// not bring back a replaced value, and on a busy stream it would never end.
func (g *group) skipAbsent(to uint64, page *readResult) {
	count := func(from, end uint64) uint64 {
		if from, end = max(from, g.next), min(end, to); from < end {
			return g.recordsBetween(from, end)
		}
		return 0
	}
	g.countLoss(count(g.horizon, page.purged))
	g.countReplaced(count(g.compactedAtStart, page.compacted) - count(max(g.compactedAtStart, g.horizon), min(page.compacted, page.purged)))
	g.skipTo(to)
}

// countReplaced is like countLoss for records that compaction has replaced, which no poll reports.
func (g *group) countReplaced(records uint64) {
	if !g.legacy {
		g.lost += records
	}
}

// mayHaveLost reports whether an offset from the given one on is a loss if page has no record for it.
func (g *group) mayHaveLost(from uint64, page *readResult) bool {
	return page.purged > max(from, g.horizon) || page.compacted > max(from, g.compactedAtStart)
}

// storedControls returns the control spans of a stored header. Empty spans, which earlier releases ignore or drop,
// represent unreadHorizon and compactedAtStart. The latter is omitted if the horizon can stand for it, as it does in the
// headers of those releases.
func (h *header) storedControls(cursor uint64) []span {
	var markers []span
	if h.horizon == unreadHorizon {
		markers = append(markers, unreadSpan)
	}
	if h.compactedAtStart != unreadHorizon && max(h.compactedAtStart, cursor) != max(h.horizon, cursor) {
		markers = append(markers, span{h.compactedAtStart + 1, h.compactedAtStart + 1})
	}
	if markers == nil {
		return h.controls
	}
	spans := slices.Concat(markers, h.controls[:min(len(h.controls), max(maxControlSpans-len(markers), 0))])
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	return spans[:min(len(spans), maxControlSpans)]
}

// loadControls reverses storedControls. The stored horizon must have been decoded.
func (h *header) loadControls(spans []span) {
	if len(spans) > 0 && spans[0] == unreadSpan {
		spans, h.horizon = spans[1:], unreadHorizon
	}
	h.compactedAtStart = h.horizon
	for _, s := range spans {
		if s.from == s.to {
			h.compactedAtStart = s.from - 1
		} else {
			h.controls = append(h.controls, s)
		}
	}
}
