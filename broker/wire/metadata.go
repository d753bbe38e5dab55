package wire

import (
	"encoding/binary"
	"errors"
	"unicode/utf8"
)

// Constants of the record metadata extension, described in docs/internals/formats/metadata.md. The publish flag reuses
// a bit that the protocol defines only for event frames, and the event flag reuses a publish bit.
const (
	// FeatureHiRecordMetadata enables FlagPublishMetadata and Subscribe.Metadata.
	FeatureHiRecordMetadata FeaturesHi = 0x0400_0000
	// FlagPublishMetadata marks a publish frame whose records are preceded by Metadata.
	FlagPublishMetadata Flags = 0x2000
	// FlagEventMetadata marks an event frame whose records are preceded by Metadata. It requires FlagEventOffsets.
	FlagEventMetadata Flags = 0x0040

	// MaxRecordsWithMetadata limits Records.Size of a publish with metadata. It leaves space for the
	// publisher and the time, which brokers add.
	MaxRecordsWithMetadata = MaxPayload - 1024

	// ReasonRecordMetadata is the ErrorDetail.Reason of an error caused by a record's key or headers.
	ReasonRecordMetadata = "record_metadata"
)

// Attributes is the metadata of one record.
type Attributes struct {
	TimeMicros int64  // append time since the Unix epoch; 0 if it is unknown
	Publisher  []byte // the publisher's identity; empty if it was not recorded
	Keyed      bool   // distinguishes an empty key from no key
	// Null distinguishes a null value from an empty one. The payload of a null value is empty.
	Null            bool
	HasProducerTime bool
	// ProducerTime is the time that the publisher gave the record, in Unix milliseconds, if HasProducerTime is set.
	ProducerTime int64
	Key          []byte
	Headers      Headers
	// NullHeaders has bit i set if the value of header i is null. Such a value is empty in Headers.
	// Headers.WithNulls also finds the nulls after the first 64 headers.
	NullHeaders uint64
	// Private is stored by the broker for its own use, and never sent to or accepted from a client.
	Private []byte
	// ID, if not empty, is the message ID of all records of the run. It occurs only in a publish, and is not stored.
	ID []byte
}

// Metadata is the run-length encoded attributes of a batch. Each run covers a number of consecutive records, and
// together the runs cover every record. A key and headers apply only to their own run. A time and a publisher carry
// over to later runs, so a run of zero records can set them for a whole batch. Empty Metadata means no attributes.
type Metadata []byte

// Bits that mark which fields a run contains.
const (
	runTime = 1 << iota
	runPublisher
	runKey
	runHeaders
	runPrivate
	runID
	runProducerTime
	runOptions

	runExtended = runProducerTime | runOptions // the fields that require FeatureHiRecordFields
)

// Append adds a run of count records. If the time is zero or the publisher is nil, the previous run's value carries
// over. An empty non-nil publisher clears the publisher.
func (m Metadata) Append(count uint32, a Attributes) Metadata {
	return m.appendRun(count, a.baseFields(), &a, &timeBase{})
}

// baseFields returns the bits of the fields that a sets, except for those in runExtended.
func (a *Attributes) baseFields() (fields byte) {
	if a.TimeMicros != 0 {
		fields |= runTime
	}
	if a.Publisher != nil {
		fields |= runPublisher
	}
	if a.Keyed {
		fields |= runKey
	}
	if len(a.Headers) > 0 {
		fields |= runHeaders
	}
	if len(a.Private) > 0 {
		fields |= runPrivate
	}
	if len(a.ID) > 0 {
		fields |= runID
	}
	return fields
}

// appendRun appends a run with the given fields. It derives the bits in runExtended from a.
func (m Metadata) appendRun(count uint32, fields byte, a *Attributes, base *timeBase) Metadata {
	if fields &^= runExtended; count > 0 {
		fields |= a.fieldBits()
	}
	m = binary.AppendUvarint(append(m, fields), uint64(count))
	if fields&runTime != 0 {
		m = binary.BigEndian.AppendUint64(m, uint64(a.TimeMicros))
	}
	if fields&runPublisher != 0 {
		m = appendVar(m, a.Publisher)
	}
	if fields&runKey != 0 {
		m = appendVar(m, a.Key)
	}
	if fields&runHeaders != 0 {
		m = appendVar(m, a.Headers)
	}
	if fields&runPrivate != 0 {
		m = appendVar(m, a.Private)
	}
	if fields&runID != 0 {
		m = appendVar(m, a.ID)
	}
	if fields&runExtended != 0 {
		m = m.appendFields(fields, a, base)
	}
	return m
}

// AppendTime adds a run of count records that sets the time, even to zero.
func (m Metadata) AppendTime(count uint32, micros int64) Metadata {
	return m.appendRun(count, runTime, &Attributes{TimeMicros: micros}, nil)
}

// Join appends the metadata of the batch r to m. The records of r do not inherit a publisher from m.
func (m Metadata) Join(r Records) Metadata {
	var none Attributes
	if len(m) > 0 {
		none.Publisher = []byte{}
	}
	if len(r.Meta) == 0 {
		return m.Append(r.Count, none)
	}
	if len(m) > 0 && r.Meta[0]&runPublisher == 0 {
		m = m.Append(0, none)
	}
	return append(m, r.Meta...)
}

// AppendPublic appends the runs of its argument to m, omitting Attributes.Private and everything that requires
// FeatureHiRecordFields.
func (m Metadata) AppendPublic(from Metadata) Metadata { return m.appendPublic(from, false) }

// AppendPublicFields is like AppendPublic, but keeps nulls and producer times.
func (m Metadata) AppendPublicFields(from Metadata) Metadata { return m.appendPublic(from, true) }

func (m Metadata) appendPublic(from Metadata, keepFields bool) Metadata {
	var a Attributes
	var base timeBase
	for c := from.runs(); c.more(); {
		n, fields := c.readRun(&a)
		if !keepFields {
			a.SetFields(RecordFields{})
		}
		if n > 0 || fields != runOptions { // omit the sequence marker
			m = m.appendRun(n, fields&^runPrivate, &a, &base)
		}
	}
	return m
}

// OnlyTime returns the records' append time. ok is false unless m contains a single time and nothing else.
func (m Metadata) OnlyTime() (micros int64, ok bool) {
	if len(m) == 0 {
		return 0, false
	}
	var a Attributes
	c := m.runs()
	_, fields := c.readRun(&a)
	return a.TimeMicros, fields == runTime && len(c.b) == 0
}

// HasHeaders reports whether any record has headers.
func (m Metadata) HasHeaders() bool {
	var a Attributes
	for c := m.runs(); c.more(); {
		if c.readRun(&a); len(a.Headers) > 0 {
			return true
		}
	}
	return false
}

// runCursor decodes the runs of a Metadata.
type runCursor struct {
	cursor

	base     timeBase
	sequence byte // the options of the latest sequence marker, or 0
}

func (m Metadata) runs() runCursor { return runCursor{cursor: cursor{b: m}} }

// more reports whether there is another run to read.
func (c *runCursor) more() bool { return len(c.b) > 0 && c.invalidField == "" }

// readRun decodes one run into a, which must contain the attributes of the previous run.
func (c *runCursor) readRun(a *Attributes) (count uint32, fields byte) {
	fields = c.u8("fields")
	count = c.uvarint("count")
	a.Keyed, a.Key, a.Headers, a.Private, a.ID = fields&runKey != 0, nil, nil, nil, nil
	a.Null, a.HasProducerTime, a.ProducerTime, a.NullHeaders = false, false, 0, 0
	if fields&runTime != 0 {
		a.TimeMicros = int64(c.u64("time"))
	}
	if fields&runPublisher != 0 {
		a.Publisher = c.bytesVar("publisher")
	}
	if a.Keyed {
		a.Key = c.bytesVar("key")
	}
	if fields&runHeaders != 0 {
		a.Headers = c.bytesVar("headers")
	}
	if fields&runPrivate != 0 {
		a.Private = c.bytesVar("private")
	}
	if fields&runID != 0 {
		a.ID = c.bytesVar("message ID")
	}
	if fields&runExtended != 0 {
		c.readFields(count, fields, a)
	}
	return count, fields
}

// check verifies that m is well formed and covers exactly count records.
func (m Metadata) check(count uint32) error {
	var a Attributes
	total, hasIDs := uint64(0), m.HasIDs()
	for c := m.runs(); len(c.b) > 0; {
		n, fields := c.readRun(&a)
		if fields&runPublisher != 0 && (len(a.Publisher) > MaxPublisher || !utf8.Valid(a.Publisher)) {
			c.invalidField = "publisher"
		}
		if has := fields&runID != 0; has != (hasIDs && n > 0) || has && len(a.ID) == 0 {
			c.invalidField = "message ID: either all records of a batch have one or none has"
		}
		if n == 0 && total > 0 && fields&runOptions != 0 {
			c.invalidField = "sequence marker"
		}
		if c.invalidField != "" {
			return malformed("metadata", "bad "+c.invalidField)
		}
		total += uint64(n)
	}
	if total != uint64(count) || len(m) == 0 {
		return malformed("metadata", "the runs do not match the record count")
	}
	return nil
}

// CheckMetadata returns an error if r.Meta is malformed, exceeds a limit or sets a field that only brokers may set.
// It also rejects message IDs and the fields of FeatureHiRecordFields, which only an ordinary publish can have.
func (r Records) CheckMetadata() error {
	if r.Meta.HasIDs() {
		return errors.New("this request does not support message IDs")
	}
	hasFields, err := r.CheckPublishFields()
	if err == nil && hasFields {
		return errors.New("this request does not support null values, producer times or record sequences")
	}
	return err
}

// CheckPublishMetadata is like CheckMetadata, for an ordinary publish. Metadata.CheckIDs checks the limits of IDs.
func (r Records) CheckPublishMetadata() error {
	_, err := r.CheckPublishFields()
	return err
}

// CheckPublishFields is like CheckPublishMetadata. If there is no error, it also returns the result of Meta.HasFields.
func (r Records) CheckPublishFields() (hasFields bool, err error) {
	s := r.SummarizePublish(false)
	return s.HasFields && s.Err == nil, s.Err
}

// AttributeReader returns the attributes of a batch's records in order.
type AttributeReader struct {
	c       runCursor
	left    uint32 // remaining records of the current run
	current Attributes
}

// Reader returns a reader of m. The micros argument is the time of records that have no time in m.
func (m Metadata) Reader(micros int64) AttributeReader {
	return AttributeReader{c: m.runs(), current: Attributes{TimeMicros: micros}}
}

// Next returns the attributes of the next record. Their byte slices alias the Metadata.
func (r *AttributeReader) Next() Attributes {
	for r.left == 0 && r.c.more() {
		r.left, _ = r.c.readRun(&r.current)
	}
	r.left--
	return r.current
}

// CountKeyed returns the number of records that have a key.
func (m Metadata) CountKeyed() (keyed uint32) {
	var a Attributes
	for c := m.runs(); c.more(); {
		if n, _ := c.readRun(&a); a.Keyed {
			keyed += n
		}
	}
	return keyed
}

// slice returns the metadata of the records [from, to). It is never longer than m.
func (m Metadata) slice(from, to uint32) Metadata {
	var out Metadata
	var a Attributes
	var base timeBase
	var set byte // fields seen since the last run was added to the result
	for c, at := m.runs(), uint32(0); c.more() && at < to; {
		n, fields := c.readRun(&a)
		set |= fields
		if lo, hi := max(at, from), min(at+n, to); lo < hi {
			out, set = out.appendRun(hi-lo, fields|set&(runTime|runPublisher), &a, &base), 0
		}
		at += n
	}
	return out
}
