package wire

import (
	"encoding/binary"
	"iter"
	"math"
	"unicode/utf8"
)

// Events is a binary event batch. Its byte slices alias the frame's payload. Offsets are consecutive, so record i has
// offset Base+i.
type Events struct {
	Legacy         bool // the frame has the legacy format, which starts with SubscriptionID
	SubscriptionID uint64

	HasOffsets bool
	Base       uint64

	HasSkipped bool   // Skipped is present; requires HasOffsets
	Skipped    uint64 // number of offsets immediately before Base that hold no record for subscribers

	HasPublisher bool
	Publisher    []byte // the publisher's name, at most 255 bytes of UTF-8

	// HasTimes changes the encoding of each record in Records.Bytes to {u64 time, u32 length, payload}. Events.Each reads
	// both encodings. Records.All and Records.CheckSizes read only the encoding without times.
	HasTimes bool
	Records  Records
}

// Event is one record of a batch.
type Event struct {
	Payload    []byte
	TimeMicros uint64 // append time since the Unix epoch; 0 unless the batch has times
}

// DecodeEvents decodes the payload of an event frame. It does not allocate.
func DecodeEvents(f Flags, payload []byte) (Events, error) {
	kind, err := f.Kind()
	if err != nil {
		return Events{}, err
	}
	if kind != KindEvents && kind != KindEventsLegacy {
		return Events{}, flagsErr(f, "not an event frame")
	}
	var e Events
	c := cursor{b: payload}
	if kind == KindEventsLegacy {
		e.Legacy = true
		e.SubscriptionID = c.u64("subscription id")
	}
	if f.Has(FlagEventOffsets) {
		e.HasOffsets = true
		e.Base = c.u64("base offset")
	}
	if f.Has(FlagEventSkipped) {
		e.HasSkipped = true
		e.Skipped = c.u64("skipped")
	}
	if f.Has(FlagEventPublisher) {
		e.HasPublisher = true
		e.Publisher = c.take(int(c.u8("publisher")), "publisher")
		if c.invalidField == "" && !utf8.Valid(e.Publisher) {
			c.invalidField = "publisher"
		}
	}
	e.Records.Count = c.u32("count")
	e.Records.Bytes = c.b
	overhead := recordOverhead
	if f.Has(FlagEventTimes) {
		e.HasTimes = true
		overhead = timedRecordOverhead
	}
	switch {
	case c.invalidField != "":
		return Events{}, malformed("events", "bad "+c.invalidField)
	case e.Base > math.MaxUint64-uint64(e.Records.Count):
		return Events{}, malformed("events", "offsets overflow 64 bits")
	case e.Skipped > e.Base:
		return Events{}, malformed("events", "more offsets skipped than there are before the batch")
	}
	if f.Has(FlagEventMetadata) {
		e.Records, err = ParseRegion(e.Records.Count, c.b, true)
	} else {
		err = checkRecords(e.Records.Count, c.b, overhead)
	}
	if err != nil {
		return Events{}, err
	}
	return e, nil
}

// Each yields the index and event of each record. The payloads alias the batch.
func (e Events) Each() iter.Seq2[int, Event] {
	overhead := recordOverhead
	if e.HasTimes {
		overhead = timedRecordOverhead
	}
	return func(yield func(int, Event) bool) {
		b := e.Records.Bytes
		for i := range int(e.Records.Count) {
			p, rest, ok := cutRecord(b, overhead)
			if !ok {
				return
			}
			ev := Event{Payload: p}
			if overhead == timedRecordOverhead {
				ev.TimeMicros = binary.BigEndian.Uint64(b)
			}
			if !yield(i, ev) {
				return
			}
			b = rest
		}
	}
}

// AppendTimedRecord appends one record and its time to dst, in the encoding that Events.HasTimes selects.
func AppendTimedRecord(dst []byte, micros uint64, payload []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, micros)
	return AppendRecord(dst, payload)
}

// AppendEvents appends a complete frame. It ignores HasSkipped unless HasOffsets is set, because peers reject such a
// frame. Records.Meta requires HasOffsets, and cannot be combined with Legacy, HasPublisher or HasTimes.
func AppendEvents(dst []byte, e *Events) []byte {
	f := FlagEvents
	n := 4 + e.Records.Size()
	publisher := ""
	if e.Legacy {
		f = FlagEventsLegacy
		n += 8
	}
	if e.HasOffsets {
		f |= FlagEventOffsets
		n += 8
		if e.HasSkipped {
			f |= FlagEventSkipped
			n += 8
		}
	}
	if e.HasPublisher {
		f |= FlagEventPublisher
		publisher = truncateUTF8(string(e.Publisher), math.MaxUint8)
		n += 1 + len(publisher)
	}
	if e.HasTimes {
		f |= FlagEventTimes
	}
	if len(e.Records.Meta) > 0 {
		f |= FlagEventMetadata
	}
	dst = AppendHeader(dst, f, n)
	if e.Legacy {
		dst = binary.BigEndian.AppendUint64(dst, e.SubscriptionID)
	}
	if f.Has(FlagEventOffsets) {
		dst = binary.BigEndian.AppendUint64(dst, e.Base)
	}
	if f.Has(FlagEventSkipped) {
		dst = binary.BigEndian.AppendUint64(dst, e.Skipped)
	}
	if f.Has(FlagEventPublisher) {
		dst = append(dst, byte(len(publisher)))
		dst = append(dst, publisher...)
	}
	dst = binary.BigEndian.AppendUint32(dst, e.Records.Count)
	return e.Records.AppendRegion(dst)
}
