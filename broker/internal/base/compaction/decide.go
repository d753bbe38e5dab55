package compaction

import (
	"cmp"

	"felix.dev/felix/internal/format/shardstate"
)

// quietDivisor lowers the dirty bytes that a shard without recent writes needs, so that it settles near its minimum size.
const quietDivisor = 4

// Dirty describes the records that the next decision could cover.
type Dirty struct {
	// End is the offset after the newest event, or that of the first event within the minimum lag if that is lower. It is 0 if
	// no event lies between the current decision and that offset.
	End uint64
	// EventsEnd is the offset after the shard's newest event, whatever the minimum lag.
	EventsEnd uint64
	// Bytes is the size of the records from the current decision to End, and CleanBytes that of the earlier records.
	Bytes, CleanBytes int64
	// YoungBytes is the size of the records that the minimum lag protects.
	YoungBytes int64
	// FirstMicros is the append time of the first of the records.
	FirstMicros int64

	heldBytes int64 // the size of the records that Policy.Hold has excluded from Bytes
}

// Policy is a stream's settings at one moment. The times are in Unix microseconds.
type Policy struct {
	// MinBytes is the least Dirty.Bytes for which the log of an active shard is rewritten before a deadline.
	MinBytes int64
	// LimitBytes is the shard's size limit, or 0 if it has none.
	LimitBytes int64
	// NewLimit is set if this leader has made no decision for LimitBytes yet. A few tombstones may make the log fit it.
	NewLimit bool
	// Quiet is set if the shard has had no recent write.
	Quiet bool
	// OverdueMicros is the append time before which a record has exceeded the maximum lag, or 0 if there is no maximum.
	OverdueMicros int64
	// ExpiredMicros is the time before which a decision is known to be older than the tombstone lifetime.
	ExpiredMicros int64
	// Checked is shardstate.Kept.Checked, or nil if a tombstone cannot delete a value in another shard.
	Checked *uint64
	// Hold is what consumer groups still need, or nil if there are none.
	Hold *Hold
}

// CapAtChecked lowers an offset to the one below which tombstones may begin or end their lifetime.
func (p Policy) CapAtChecked(offset uint64) uint64 {
	if p.Checked == nil {
		return offset
	}
	return min(offset, *p.Checked)
}

// nearLimit reports whether a pass should free space before the size limit rejects or deletes records. While more records
// become due, an eighth of the limit must be dirty, so that a permanently full log is not rewritten continuously.
func (p Policy) nearLimit(d Dirty) bool {
	total := d.CleanBytes + d.Bytes + d.heldBytes + d.YoungBytes
	near := p.LimitBytes > 0 && total >= p.LimitBytes-p.LimitBytes/4
	mayEvict := p.NewLimit && total > p.LimitBytes && d.heldBytes == 0
	noneBecomeDue := p.Quiet && d.YoungBytes == 0
	worthwhile := noneBecomeDue || d.Bytes >= p.LimitBytes/8
	return near && (mayEvict || worthwhile)
}

// worthAPass reports whether enough of the log is dirty. A pass can also copy held records, because they share a segment
// with the dirty ones.
func (p Policy) worthAPass(d Dirty) bool {
	if p.Quiet && d.Bytes >= (d.CleanBytes+d.heldBytes)/quietDivisor {
		return true
	}
	return d.Bytes >= max(d.CleanBytes, d.heldBytes/quietDivisor, p.MinBytes)
}

// Decide returns the offsets that a shard's leader should commit once it has cleaned its log up to the current ones. It
// reports whether a command is needed, which may only start the lifetime of tombstones.
func Decide(current shardstate.Compaction, d Dirty, p Policy) (before, tombstonesBefore uint64, changed bool) {
	before = current.Before
	d = p.Hold.exclude(d)
	if p.worthAPass(d) || d.FirstMicros < p.OverdueMicros || p.nearLimit(d) {
		before = max(before, d.End)
	}
	// The newest event stays even if it is a tombstone, because Kafka clients hang if a fetch below the end returns nothing.
	// So does the last offset of the decision, at which a copy may end.
	last := max(min(before, cmp.Or(d.EventsEnd, before)), 1) - 1
	if p.Hold != nil {
		last = min(last, p.Hold.TombstonesEnd)
	}
	tombstonesBefore = max(current.TombstonesBefore, min(current.DueBefore(p.ExpiredMicros), p.CapAtChecked(last)))
	return before, tombstonesBefore, before != current.Before || tombstonesBefore != current.TombstonesBefore || current.AgingBefore() < p.CapAtChecked(current.Before)
}

// Removes reports whether Decide would raise an offset.
func (p Policy) Removes(current shardstate.Compaction, d Dirty) bool {
	before, tombstonesBefore, _ := Decide(current, d, p)
	return before > current.Before || tombstonesBefore > current.TombstonesBefore
}
