package shardplan

import (
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// A reader of exact keys waits through an election for a confirmation, because it would otherwise open every shard.
// Any other reader only learns whether to merge, and which removed records are a gap.
const confirmWait, briefConfirmWait = 10 * time.Second, time.Second

// ConfirmationWait returns how long a reader of exact keys waits for a confirmation of the placement.
func (l Layout) ConfirmationWait() time.Duration {
	if l.Placement().Unbounded() {
		return briefConfirmWait
	}
	return confirmWait
}

// Reader plans one subscription to a whole stream, so that each key's records are delivered in order. The caller opens
// the shards that Open returns, delivers their records below Limit, and reports its progress with Advance.
// A Reader is not safe for concurrent use.
type Reader struct {
	layout  Layout
	request Request
	keys    [][]byte  // nil unless the filter has only exact keys
	chains  [][]Range // by key, without empty ranges
	shards  []cursor  // longer than the layout if the request has more positions
}

// cursor is a Reader's state for one shard.
type cursor struct {
	at        wire.Start
	ranges    []Range // the parts of the chains in this shard
	strayFrom uint64  // the first offset outside the chains that can match, or Open if none can
	gapFrom   uint64  // missing offsets below it are not a gap
	exhausted uint64  // the shard has no more records below this offset
	sealed    uint32
	initial   bool // whether at is still the request's own start
	open      bool

	removedBefore uint64 // the shard's oldest offset if no retained record precedes its located start, or else 0
}

// offsetOf returns the lowest offset that s can resolve to.
func offsetOf(s wire.Start) uint64 {
	if s.Kind != wire.StartOffset {
		return 0
	}
	return s.Offset
}

func (c *cursor) reached(end uint64) bool { return max(offsetOf(c.at), c.exhausted) >= end }

// nextInChain returns the first unread offset that is in a chain, or Open if there is none.
func (c *cursor) nextInChain() uint64 {
	next := uint64(Open)
	for _, part := range c.ranges {
		if !c.reached(part.End) {
			next = min(next, max(part.Start, offsetOf(c.at)))
		}
	}
	return next
}

// chainEnd returns the offset after the shard's last range, or 0 if it has none.
func (c *cursor) chainEnd() (end uint64) {
	for _, part := range c.ranges {
		end = max(end, part.End)
	}
	return end
}

// narrow reports whether the chains contain every matching record.
func (r *Reader) narrow() bool { return r.layout.Routed && r.keys != nil }

// Layout returns the newest layout that r has received.
func (r *Reader) Layout() Layout { return r.layout }

// Shards returns the number of shards that have a Position.
func (r *Reader) Shards() uint32 { return uint32(len(r.shards)) }

// Update adopts what is new in a layout of the same stream, and reports whether anything was.
func (r *Reader) Update(l Layout) bool {
	old := r.layout
	merged := old.WithPlacementsOf(l)
	switch {
	case l.Shards > old.Shards || l.Shards == old.Shards && l.Epoch > old.Epoch:
		merged.Shards, merged.Routing, merged.History, merged.Epoch = l.Shards, l.Routing, l.History, l.Epoch
	case merged.Placement() == old.Placement():
		return false
	}
	r.adopt(merged)
	return true
}

// Confirm adds the facts that current returns to the plan. A reader of stored records calls it first, because its layout
// can predate an acknowledged publish. The function returns Unknown if it fails or takes longer than wait.
func (r *Reader) Confirm(current func(wait time.Duration) Placement) {
	l, wait := r.layout, confirmWait
	if l.Shards == 1 || !l.NeedsConfirmation() {
		return
	}
	ignored := l.Placement()
	if r.keys == nil || l.Placement().Unbounded() {
		wait = briefConfirmWait
		if !l.Routed { // the plan already merges every shard, and a failure must not change the ranks
			ignored |= Unknown
		}
	}
	switch missing := current(wait) &^ ignored; {
	case missing == 0:
	case !r.request.Resumed: // the request's start applies to every shard
		*r = *NewReader(l.WithPlacement(missing, nil), r.request)
	default: // the facts are recent or unconfirmed, so they do not make removed records a gap
		r.adopt(l.WithPlacement(missing, new(slices.Repeat([]uint64{Open - 1}, int(l.Shards)))))
	}
}

func (r *Reader) adopt(l Layout) {
	l.History = withoutLostOffsets(l.History)
	r.layout, r.chains = l, nil
	for r.Shards() < l.Shards {
		r.shards = append(r.shards, cursor{at: earliest})
	}
	for i := range r.shards {
		c := &r.shards[i]
		if c.ranges, c.strayFrom = nil, Open; r.keys == nil {
			c.strayFrom = 0
		}
	}
	for _, key := range r.keys {
		for part := range l.strayRanges(key) {
			if part.Shard < r.Shards() { // an added shard can have failed to open
				r.shards[part.Shard].strayFrom = min(r.shards[part.Shard].strayFrom, part.Start)
			}
		}
		chain := slices.DeleteFunc(l.Chain(key), func(part Range) bool { return part.End <= part.Start })
		r.chains = append(r.chains, chain)
		for _, part := range chain {
			if c := &r.shards[part.Shard]; !slices.Contains(c.ranges, part) {
				c.ranges = append(c.ranges, part)
			}
		}
	}
}

// withoutLostOffsets lowers each sealed tail to the shard's later ones. A tail decreases if the shard has lost its log,
// and ranges that overlap could wait for each other.
func withoutLostOffsets(h wire.ShardHistory) wire.ShardHistory {
	h = slices.Clone(h)
	var later *wire.ShardAddition
	for i := len(h) - 1; i >= 0; i-- {
		if !h[i].Sealed {
			continue
		}
		if later != nil {
			h[i].Tails = slices.Clone(h[i].Tails)
			for shard, tail := range h[i].Tails {
				h[i].Tails[shard] = min(tail, later.Tail(uint32(shard)))
			}
		}
		later = &h[i]
	}
	return h
}

// Opening is a shard to subscribe to.
type Opening struct {
	Shard uint32
	Start wire.Start
	// Initial reports that Start is the request's own. Any other Start that is too old means the oldest record.
	Initial bool
	// GapFrom is the first offset that counts as lost if the shard had it and starts after it. It is Open if none does.
	GapFrom uint64
}

// Open returns the shards that are needed and not open, and regards them as open.
func (r *Reader) Open() (openings []Opening) {
	for shard := range r.layout.Shards {
		c := &r.shards[shard]
		if c.open || r.Done(shard) {
			continue
		}
		if next := c.nextInChain(); r.narrow() && next > offsetOf(c.at) && (c.at == earliest || c.at.Kind == wire.StartOffset) {
			c.at, c.initial = wire.StartAt(next), false
		}
		c.gapFrom = max(c.gapFrom, min(c.nextInChain(), c.strayFrom))
		openings = append(openings, Opening{shard, c.at, c.initial, max(c.gapFrom, offsetOf(c.at))})
		c.open = true
	}
	return openings
}

// Advance records that a shard has no undelivered record below next. Only skipped offsets may pass the Limit.
func (r *Reader) Advance(shard uint32, next uint64) {
	c := &r.shards[shard]
	c.at, c.initial, c.gapFrom = wire.StartAt(max(next, offsetOf(c.at))), false, 0
}

// HasTails reports whether each shard is certain to have the offsets of its sealed tails. A restore, a forced recovery or
// a forced promotion can lose them, and makes the placement Unknown.
func (l Layout) HasTails() bool { return l.Placement()&Unknown == 0 }

// Pass records that a shard has no undelivered record below a sealed tail. It moves the position only in a Routed stream,
// because a restored shard can lack that offset.
func (r *Reader) Pass(shard uint32, tail uint64) {
	if r.shards[shard].exhausted = max(r.shards[shard].exhausted, tail); r.layout.Routed {
		r.Advance(shard, tail)
	}
}

// Awaited returns the next sealed tail that a shard has not reached, if there is one. Other shards can be waiting for it.
func (r *Reader) Awaited(shard uint32) (end uint64, ok bool) {
	for _, a := range r.layout.History {
		if a.Sealed && !r.shards[shard].reached(a.Tail(shard)) {
			return a.Tail(shard), true
		}
	}
	return 0, false
}

// Exhaust records that a shard will not reach its known tails, because it was deleted or has lost those offsets.
func (r *Reader) Exhaust(shard uint32) {
	for end, ok := r.Awaited(shard); ok; end, ok = r.Awaited(shard) {
		r.shards[shard].exhausted = end
	}
}

// Done reports whether a shard has no more matching records in the current layout, so that it can be closed.
func (r *Reader) Done(shard uint32) bool {
	c := &r.shards[shard]
	return c.strayFrom == Open && c.nextInChain() == Open && !r.layout.Placement().Unbounded()
}

// Closed records that a shard is no longer open. Open returns it again unless it is Done.
func (r *Reader) Closed(shard uint32) { r.shards[shard].open = false }

// Sealed records that a shard has sealed an epoch. Call it before delivering any record that follows the seal.
func (r *Reader) Sealed(shard, epoch uint32) {
	r.shards[shard].sealed = max(r.shards[shard].sealed, epoch)
}

// Outdated reports whether a seal or the request's positions show that there is a newer layout.
func (r *Reader) Outdated() bool {
	return r.Shards() > r.layout.Shards || slices.ContainsFunc(r.shards, func(c cursor) bool { return r.layout.Outdated(c.sealed) })
}

// Limit returns the offset below which a shard's records may be delivered now, or Open if all may.
func (r *Reader) Limit(shard uint32) uint64 {
	c := &r.shards[shard]
	limit := offsetOf(c.at)
	switch {
	case r.layout.Outdated(c.sealed):
		return limit
	case r.narrow():
		return max(limit, r.chainLimit(shard))
	}
	for limit != Open {
		earlier, until := r.layout.Barrier(shard, limit)
		if slices.ContainsFunc(earlier, r.unfinished) {
			break
		}
		limit = until
	}
	return limit
}

func (r *Reader) unfinished(part Range) bool {
	return !r.shards[part.Shard].reached(part.End) && !r.Done(part.Shard)
}

func (r *Reader) chainLimit(shard uint32) uint64 {
	limit := r.shards[shard].chainEnd()
	for _, chain := range r.chains {
		waits := false
		for _, part := range chain {
			switch {
			case !r.unfinished(part):
			case part.Shard != shard:
				waits = true
			case waits:
				limit = min(limit, part.Start)
			}
		}
	}
	return limit
}

// Position returns where a later request continues in a shard. A shard that is Done reports the end of its ranges, by
// which NewReader recognizes that the later offsets were not needed.
func (r *Reader) Position(shard uint32) wire.Start {
	c := &r.shards[shard]
	if !r.Done(shard) {
		return c.at
	}
	end := min(c.chainEnd(), offsetOf(c.at))
	if int(shard) < len(r.request.Positions) { // the earlier request may have known that the stream is not Routed
		end = max(end, offsetOf(r.request.Positions[shard]))
	}
	return startAt(end)
}

// Rounds returns each epoch's end offsets by shard, oldest first. Those of the last epoch are Open. A reader that
// finishes each round before the next satisfies every barrier, and can merge the shards in any order within a round.
func (r *Reader) Rounds() (rounds [][]uint64) {
	for _, a := range r.layout.History {
		if a.Sealed {
			ends := make([]uint64, len(r.shards))
			copy(ends, a.Tails)
			rounds = append(rounds, ends)
		}
	}
	return append(rounds, slices.Repeat([]uint64{Open}, len(r.shards)))
}
