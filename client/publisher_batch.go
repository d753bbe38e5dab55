package client

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// batch is a group of records that is sent as one frame and receives one response. The publisher's lock guards it until
// done is closed. After that it is immutable.
type batch struct {
	// id is the request id, and the batch's position in its publish queue.
	id   uint64
	span *shardSpan
	// key is the first record's key, and is sent if keyed is set. The keys of all records map to the same shard.
	key   []byte
	keyed bool
	// shards is the count and routing by which the keys were mapped. It is zero if the publisher has not looked them up.
	shards Shards

	count uint32
	size  int // sum of recordSize over the records
	// records is in wire format. The buffer is recycled as soon as the batch can no longer be resent.
	records []byte
	meta    batchMetadata
	created time.Time
	// sealed is set when the batch accepts no more records.
	sealed bool

	// sendCount counts the writes of the batch to a stream. If it is not 0, the batch may have been stored.
	sendCount int
	// sequence is the batch's idempotent sequence number, if sequenced is set.
	sequence  uint64
	sequenced bool
	// awaitsResend is set if the broker did not store the batch and it can be resent under a new producer ID.
	awaitsResend bool
	// drainErr is the error of a stopping broker, while the batch waits to be sent to another broker.
	drainErr *Error

	done      chan struct{}
	offset    uint64
	hasOffset bool
	err       error

	// pendings is allocated in chunks, to avoid an allocation per record. first is the first chunk.
	pendings []Pending
	first    [1]Pending
}

// newPending returns the handle of the record just added.
func (b *batch) newPending() *Pending {
	if b.count == 1 {
		b.pendings = b.first[:0]
	} else if len(b.pendings) == cap(b.pendings) {
		b.pendings = make([]Pending, 0, min(max(4, 2*cap(b.pendings)), 64))
	}
	b.pendings = append(b.pendings, Pending{batch: b, index: b.count - 1})
	return &b.pendings[len(b.pendings)-1]
}

// takeBuffer returns an empty buffer for records, or nil if none is free. The caller holds mu.
func (p *Publisher) takeBuffer() []byte {
	n := len(p.freeBuffers)
	if n == 0 {
		return nil
	}
	b := p.freeBuffers[n-1]
	p.freeBuffers[n-1] = nil
	p.freeBuffers = p.freeBuffers[:n-1]
	return b[:0]
}

// recycle moves a batch's buffer to the free list. The caller holds mu.
func (p *Publisher) recycle(b *batch) {
	if b.records != nil && len(p.freeBuffers) < maxFreeBuffers && cap(b.records) <= maxFreeBufferSize {
		p.freeBuffers = append(p.freeBuffers, b.records)
	}
	b.records, b.meta = nil, batchMetadata{}
}

var errNoHeaders = &UnsupportedError{What: "record headers"}

// encodeAttributes validates and encodes the key and headers of m.
func (p *Publisher) encodeAttributes(m *Message) (a wire.Attributes, err error) {
	for _, h := range m.Headers {
		a.Headers = a.Headers.Append(h.Name, h.Value)
	}
	const frameOverhead = 64 // fixed fields and lengths
	// The frame has the key twice: to route the batch, and to be stored.
	limit := wire.MaxRecordsWithMetadata - frameOverhead - len(p.tenant) - len(p.namespace) - len(p.name) - 2*len(m.Key) - len(a.Headers)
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
	encoded      wire.Metadata
	lastRunPos   int // byte position of the last run in encoded
	lastRunCount uint32
}

// add records the attributes of the record at the given index in the batch.
func (m *batchMetadata) add(index uint32, a *wire.Attributes) {
	if len(m.encoded) == 0 {
		if !a.Keyed && len(a.Headers) == 0 {
			return
		}
		if m.lastRunCount = index; index > 0 {
			m.encoded = m.encoded.Append(index, wire.Attributes{})
		}
	}
	reader := m.encoded[m.lastRunPos:].Reader(0)
	if last := reader.Next(); last.Keyed != a.Keyed || !bytes.Equal(last.Key, a.Key) || !bytes.Equal(last.Headers, a.Headers) {
		m.lastRunPos, m.lastRunCount = len(m.encoded), 0
	}
	m.lastRunCount++
	m.encoded = m.encoded[:m.lastRunPos].Append(m.lastRunCount, *a)
}
