package history

import (
	"cmp"
	"fmt"
)

// Shard identifies one shard of a stream.
type Shard struct {
	Stream string
	Number uint32
}

// String returns "stream/shard".
func (s Shard) String() string { return fmt.Sprintf("%s/%d", s.Stream, s.Number) }

func compareShards(a, b Shard) int {
	return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Number, b.Number))
}

// Outcome is the result of a publish, as the publisher saw it.
type Outcome uint8

// Outcomes of a publish.
const (
	Unknown Outcome = iota // no response yet, or an ambiguous error
	Acked
	Refused // rejected, and therefore not stored
)

// String describes the outcome.
func (o Outcome) String() string {
	switch o {
	case Acked:
		return "acknowledged"
	case Refused:
		return "refused"
	case Unknown:
	}
	return "of unknown outcome"
}

// Never is the return time of an operation that has not returned. It is later than every other time.
const Never = int64(1<<63 - 1)

// Source is a publisher to one shard.
type Source struct {
	Shard Shard
	// Repeats is set if the source retries without deduplication, so its records may be duplicated and reordered.
	Repeats bool
	// Unordered is set if the source's records may be reordered but not duplicated.
	Unordered bool
}

// Publish describes the publish of one record. Call is its start time. All times in a history come from one clock, in
// any unit.
type Publish struct {
	ID      ID
	Call    int64
	Return  int64 // time of the response, or Never if there was none
	Outcome Outcome
	Offset  uint64 // acknowledged offset; valid only if Outcome is Acked
}

// Reader is the history of a subscription or of a final read.
type Reader struct {
	Name  string
	Shard Shard
	// Via is the broker that the subscriber contacted first. It is used only in reports.
	Via string
	// Lossy is set if the subscriber may miss records, because it may fall behind or the stream is in memory or
	// trimmed. Missed records must still be reported in Delivery.Gap.
	Lossy bool
	// Latest is set if the subscription started at the latest offset. Call and Return are the times of the subscribe
	// request, and Start is the start offset that the broker confirmed.
	Latest       bool
	Call, Return int64
	Start        uint64
	Deliveries   []Delivery
}

// Delivery is one event that a subscriber received.
type Delivery struct {
	At      int64
	Offset  uint64
	ID      ID
	Skipped uint64 // number of control records immediately before this event
	Gap     uint64 // number of records reported as missed immediately before this event
}

// Final is a shard's log at the end of a test, read through one broker.
type Final struct {
	Shard Shard
	Via   string
	// Oldest is the first retained offset, and End is the offset after the last record.
	Oldest, End uint64
	Records     map[uint64]ID
	// Forgets is set if acknowledged records may be missing, because the broker of a Memory stream was killed.
	Forgets bool
}

// History is everything that the clients of a test observed.
type History struct {
	Sources   map[uint32]Source
	Publishes []Publish
	Readers   []Reader
	Finals    []Final
}
