package compaction

import "time"

// A subscriber of a table needs only each key's last record, but a consumer group is due every record. A shard's leader
// therefore decides on no offset beyond the slowest group's position. Followers remove only what the leader has decided.
//
// The wait has two limits, so that an abandoned group only delays compaction:
//
//	clean       | released         | held                                |
//	            Before   position  Hold.End                       end of log
//	                               younger than GroupWait.Age, and no
//	                               larger than GroupWait.Bytes
//
// Hold.End is the group's position, unless one of the limits lies beyond that position.

// The defaults of GroupWait.
const (
	DefaultGroupWaitAge   = 24 * time.Hour
	DefaultGroupWaitBytes = 1 << 30
)

// GroupWait limits how long compaction waits for the consumer groups of a shard.
type GroupWait struct {
	// Age is the age of a record, or the time since the end of a tombstone's lifetime, at which the wait ends.
	Age time.Duration
	// Bytes is the size of the newest records to which the wait applies.
	Bytes int64
}

// ForShard lowers the limits for a shard's maximum lag and size limit, which are 0 if it has none. cleanBytes is the size
// of its compacted records.
func (w GroupWait) ForShard(maxLag time.Duration, limitBytes, cleanBytes int64) GroupWait {
	if maxLag > 0 { // with the whole lag, the oldest held record would always be overdue, and passes would never pause
		w.Age = min(w.Age, maxLag/2)
	}
	if limitBytes > 0 { // the other half is for the records that arrive until the next pass
		w.Bytes = min(w.Bytes, max(limitBytes-cleanBytes, 0)/2)
	}
	return w
}

// Hold is the part of a log that a decision must leave to consumer groups.
type Hold struct {
	// End is the highest offset that may be compacted up to, and Bytes is the size of the records from there on.
	End   uint64
	Bytes int64
	// TombstonesEnd is the offset from which expired tombstones stay.
	TombstonesEnd uint64
}

// Restricts reports whether h holds records that could otherwise be compacted. h may be nil.
func (h *Hold) Restricts(d Dirty) bool { return h != nil && h.End < d.End }

// exclude returns d without the held records.
func (h *Hold) exclude(d Dirty) Dirty {
	if h.Restricts(d) {
		d.heldBytes = min(max(h.Bytes-d.YoungBytes, 0), d.Bytes)
		d.Bytes -= d.heldBytes
		d.End = h.End
	}
	return d
}
