package compaction

import (
	"cmp"
	"slices"

	"felix.dev/felix/internal/format/shardstate"
)

// Each shard is compacted separately, so a tombstone does not remove its key's older values from other shards. It only
// follows them in a replay. The following rule keeps such a key deleted:
//
//	A tombstone is kept while another shard has an older value of its key, and for one lifetime after that.
//
// For example, key a has a value in shard 0, and then moves to shard 1. Key b was only ever in shard 1. That shard is
// cleaned up to offset 8, and has tombstones for b at offset 2 and for a at offset 5. The lifetime is one hour.
//
//	review  shard 0       Checked  Ranges                        Releases
//	09:00   has a         8        [3, 8)                        0
//	12:00   a is trimmed  8        [3, 8), unneeded since 12:00  0
//	13:01                 8        none                          1
//
// The tombstone of b is in no range, so it expires after 10:00. If a's expired too, a replay would end at a's old value.
// It must also outlast 12:00, because a subscriber that read the value at 11:59 may not have reached offset 5 yet. By 13:01
// the log's Swept mark has passed offset 5, so the change of Releases is what makes each replica sweep again.

// Review computes a shard's next shardstate.Kept. Call Add for each tombstone in Spans, in order, and then Finish.
//
// A new tombstone is kept if it is needed. A kept tombstone is released one lifetime after it was last needed, so that
// subscribers and backups that have read the deleted value still find it. Neighbours with the same result share a range.
type Review struct {
	// Spans are the kept ranges, followed by the range that was never checked.
	Spans []shardstate.KeptRange

	nowMicros, expiredMicros int64

	next    shardstate.Kept
	span    int                    // index of the current span
	pieces  []shardstate.KeptRange // the kept parts of the current span
	end     uint64                 // the offset after the previous tombstone
	dropped bool                   // whether the current span has a tombstone that is not kept
}

// NewReview begins a review that also covers the unchecked tombstones in [tombstonesBefore, cleaned).
// A lifetime that began before expiredMicros has ended.
func NewReview(old shardstate.Kept, tombstonesBefore, cleaned uint64, nowMicros, expiredMicros int64) *Review {
	from := max(old.Checked, tombstonesBefore)
	unchecked := shardstate.KeptRange{From: from, To: max(from, cleaned)}
	return &Review{
		Spans: append(slices.Clip(old.Ranges), unchecked), nowMicros: nowMicros, expiredMicros: expiredMicros,
		next: shardstate.Kept{Checked: unchecked.To, Releases: old.Releases},
	}
}

// Coalesce joins the needed ranges of a list that is more than half full, where only removed tombstones separate them.
// A replica that has not removed those yet then keeps them, which deletes nothing.
func Coalesce(k shardstate.Kept, swept uint64) shardstate.Kept {
	if len(k.Ranges) <= shardstate.MaxKeptRanges/2 {
		return k
	}
	var joined []shardstate.KeptRange
	for _, r := range k.Ranges {
		if n := len(joined); n > 0 && r.From <= swept && r.UnneededMicros == 0 && joined[n-1].UnneededMicros == 0 {
			r.From = joined[n-1].To
		}
		joined = appendRange(joined, r)
	}
	k.Ranges = joined
	return k
}

func (r *Review) inUnchecked() bool { return r.span == len(r.Spans)-1 }

// capacity returns the number of ranges that the current span may become. Each later kept range needs one.
func (r *Review) capacity() int {
	return shardstate.MaxKeptRanges - len(r.next.Ranges) - max(len(r.Spans)-r.span-2, 0)
}

// Full reports whether the list has overflowed. The remaining tombstones then stay unchecked, and need no Add.
func (r *Review) Full() bool { return r.inUnchecked() && len(r.pieces) > r.capacity() }

// Add records whether another shard has an older value for the tombstone at offset.
func (r *Review) Add(offset uint64, needed bool) {
	for offset >= r.Spans[r.span].To {
		r.finishSpan()
	}
	span := r.Spans[r.span]
	piece := shardstate.KeptRange{From: max(r.end, span.From), To: offset + 1}
	if r.end = piece.To; !needed {
		piece.UnneededMicros = cmp.Or(span.UnneededMicros, r.nowMicros)
	}
	if !needed && (r.inUnchecked() || piece.UnneededMicros < r.expiredMicros) {
		r.dropped = true
	} else if len(r.pieces) <= r.capacity() {
		r.pieces = appendRange(r.pieces, piece)
	}
}

func (r *Review) finishSpan() {
	switch span, n := r.Spans[r.span], len(r.pieces); {
	case r.Full():
		r.next.Checked, r.pieces = r.pieces[n-1].From, r.pieces[:n-1]
	case n > r.capacity():
		r.pieces, r.dropped = []shardstate.KeptRange{{From: span.From, To: span.To}}, false
	case n > 0 && r.pieces[n-1].To == r.end: // lets the range merge with the next span
		r.pieces[n-1].To = span.To
	}
	for _, piece := range r.pieces {
		r.next.Ranges = appendRange(r.next.Ranges, piece)
	}
	if r.dropped && !r.inUnchecked() {
		r.next.Releases++
	}
	r.span, r.pieces, r.dropped = r.span+1, r.pieces[:0], false
}

// Finish returns the result.
func (r *Review) Finish() shardstate.Kept {
	for r.span < len(r.Spans) {
		r.finishSpan()
	}
	return r.next
}

func appendRange(ranges []shardstate.KeptRange, r shardstate.KeptRange) []shardstate.KeptRange {
	if n := len(ranges); n > 0 && ranges[n-1].To == r.From && ranges[n-1].UnneededMicros == r.UnneededMicros {
		ranges[n-1].To = r.To
		return ranges
	}
	return append(ranges, r)
}
