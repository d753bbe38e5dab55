package client

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// Header is a named value that is stored with a record. Headers keep their order, and names may repeat.
type Header struct {
	Name  string
	Value []byte
}

// Metadata describes a delivered record.
type Metadata struct {
	// Time is when the record was appended. It never decreases within a shard. It is zero if the broker did not send it.
	Time time.Time
	// Publisher is the subject of the publisher's token, if the broker records publishers.
	Publisher string
	// Key is the record's key if Keyed is set. It may be empty.
	Key     []byte
	Keyed   bool
	Headers []Header
}

// NewMetadata decodes the attributes of a record, such as those of a Frame. The result shares no memory with a.
func NewMetadata(a wire.Attributes) *Metadata {
	m := &Metadata{Publisher: string(a.Publisher), Key: bytes.Clone(a.Key), Keyed: a.Keyed}
	if a.TimeMicros != 0 {
		m.Time = time.UnixMicro(a.TimeMicros)
	}
	for name, value := range slices.Clone(a.Headers).All() {
		m.Headers = append(m.Headers, Header{string(name), value})
	}
	return m
}

var errNoHeaders = &UnsupportedError{What: "record headers"}

// attributes validates and encodes what is stored with m.
func (p *Publisher) attributes(m *Message) (a wire.Attributes, err error) {
	for _, h := range m.Headers {
		a.Headers = a.Headers.Append(h.Name, h.Value)
	}
	const around = 64 // fixed fields and lengths
	// The frame has the key twice: to route the batch, and to be stored.
	limit := wire.MaxRecordsWithMetadata - around - len(p.tenant) - len(p.namespace) - len(p.name) - 2*len(m.Key) - len(a.Headers)
	if len(m.Payload) <= limit {
		a.Keyed, a.Key = m.keyed(), m.Key
	}
	if len(a.Headers) == 0 {
		return a, nil
	}
	if err = a.Headers.Check(); err == nil && len(m.Payload) > limit {
		err = fmt.Errorf("%w: the payload has %d bytes, the limit with these headers is %d", wire.ErrMetadataLimit, len(m.Payload), limit)
	}
	if err == nil {
		return a, nil
	}
	code := wire.CodeInvalidRequest
	if errors.Is(err, wire.ErrMetadataLimit) {
		code = wire.CodeLimitExceeded
	}
	return a, &Error{Code: code, Retry: wire.RetryFatal, Reason: wire.ReasonRecordMetadata, Message: err.Error()}
}

// batchMetadata builds the metadata of a batch. Consecutive records with equal attributes share a run.
type batchMetadata struct {
	encoded  wire.Metadata
	lastAt   int // position of the last run
	lastSize uint32
}

// add describes the record with the given index in the batch.
func (m *batchMetadata) add(index uint32, a *wire.Attributes) {
	if len(m.encoded) == 0 {
		if !a.Keyed && len(a.Headers) == 0 {
			return
		}
		if m.lastSize = index; index > 0 {
			m.encoded = m.encoded.Append(index, wire.Attributes{})
		}
	}
	reader := m.encoded[m.lastAt:].Reader(0)
	if last := reader.Next(); last.Keyed != a.Keyed || !bytes.Equal(last.Key, a.Key) || !bytes.Equal(last.Headers, a.Headers) {
		m.lastAt, m.lastSize = len(m.encoded), 0
	}
	m.lastSize++
	m.encoded = m.encoded[:m.lastAt].Append(m.lastSize, *a)
}

// rejectHeaders fails a batch with headers that the broker cannot store, and reports whether the stream is still
// usable. The lock is held.
func (q *publishQueue) rejectHeaders(b *batch) bool {
	switch {
	case b.numbered: // later batches would wait for its sequence number
		q.stream.fail(q.newEpoch(unknownOutcome(errNoHeaders)))
		return false
	case b.sent > 0:
		q.finish(b, unknownOutcome(errNoHeaders))
	default:
		q.finish(b, errNoHeaders)
	}
	return true
}
