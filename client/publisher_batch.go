package client

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// batch is a group of records that is sent as one frame and receives one response. Publisher.mu guards the batch until
// done is closed, after which the batch is immutable.
type batch struct {
	// id is the request ID. It also determines the batch's index in publishQueue.batches.
	id   uint64
	span *shardSpan
	// serial is the first record's position in the order of Publish calls. lastSerial is the last record's.
	serial, lastSerial uint64
	// serialSteps has a uvarint for each later record: the distance from its predecessor. It is empty if all are 1.
	serialSteps []byte
	// key is the first record's key, and is sent if keyed is set. The keys of all records map to the same shard.
	key   []byte
	keyed bool
	// keyOmitted is set if the batch's only record is too large to have its key in meta. key is then always set.
	keyOmitted bool
	// maybeStored is set if an attempt with an earlier shard count may have stored some of the records.
	maybeStored bool
	// successors counts the unfinished batches that moved refers to.
	successors uint32
	// shards is the shard count and routing that were used to map the keys. It is zero if the publisher does not know
	// the stream's routing.
	shards Shards

	count uint32
	size  int // sum of recordSize over the records
	// records contains the records in wire format. The buffer is recycled as soon as the batch can no longer be resent.
	records []byte
	meta    batchMetadata
	created time.Time
	// sealed is set when the batch accepts no more records.
	sealed bool
	// hasIDs is set if the records have message IDs.
	hasIDs bool

	// sendCount counts the writes of the batch to a transport stream. If it is not 0, the batch may have been stored.
	sendCount int
	// unresolved counts the writes for which no response has shown that nothing was stored.
	unresolved int
	// sequence is the batch's idempotent sequence number, if sequenced is set.
	sequence  uint64
	sequenced bool
	// awaitsResend is set if the broker did not store the batch, so the batch can be resent under a new producer ID.
	awaitsResend bool
	// drainErr is a stopping or lagging broker's rejection of the batch. It is cleared when the transport stream ends.
	drainErr *Error
	// rejection is the broker's most recent error response to the batch, or nil if there was none.
	rejection *Error

	done      chan struct{}
	offset    uint64
	hasOffset bool
	err       error

	duplicates wire.Duplicates

	// moved locates each record after the batch was rebuilt for another shard count. Otherwise it is nil.
	moved []*Pending
	// sources contains the rebuilt batches from which this batch received records.
	sources []*batch

	// pendings is the current chunk of Pending values, which avoids an allocation per record. The array named first is
	// the storage for the initial chunk.
	pendings []Pending
	first    [1]Pending
}

// addSerial stores the serial of the record at index b.count.
func (b *batch) addSerial(serial uint64) {
	switch {
	case b.count == 0:
		b.serial = serial
	case serial != b.serial+uint64(b.count):
		for len(b.serialSteps) < int(b.count)-1 {
			b.serialSteps = append(b.serialSteps, 1)
		}
		b.serialSteps = binary.AppendUvarint(b.serialSteps, serial-b.lastSerial)
	}
	b.lastSerial = serial
}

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
	b.records, b.meta, b.serialSteps = nil, batchMetadata{}, nil
}

var (
	errNoHeaders    = &UnsupportedError{What: "record headers"}
	errNoTombstones = &UnsupportedError{What: "tombstones"}
)

// encodeAttributes validates and encodes m's key, headers and ID. It omits the key if that would make the record too large.
func (p *Publisher) encodeAttributes(m *Message) (a wire.Attributes, err error) {
	if err := checkMessageID(m.ID); err != nil {
		return a, err
	}
	if err := m.checkTombstone(); err != nil {
		return a, err
	}
	a.ID, a.Null = []byte(m.ID), m.Tombstone
	for _, h := range m.Headers {
		a.Headers = a.Headers.Append(h.Name, h.Value)
	}
	const frameOverhead = 64 // upper bound on the size of a frame's fixed fields and length prefixes
	// The key counts twice, because the frame contains it both as the routing key and in the record's metadata.
	limit := wire.MaxRecordsWithMetadata - frameOverhead - len(p.tenant) - len(p.namespace) - len(p.name) - 2*len(m.Key) - len(a.Headers) - len(a.ID)
	if len(m.Payload) <= limit {
		a.Keyed, a.Key = m.keyed(), m.Key
	}
	if len(a.Headers) == 0 && len(a.ID) == 0 {
		return a, nil
	}
	if err = a.Headers.Check(); err == nil && len(m.Payload) > limit {
		err = fmt.Errorf("%w: the payload has %d bytes, the limit with its metadata is %d", wire.ErrMetadataLimit, len(m.Payload), limit)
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

// batchMetadata builds a batch's run-length encoded metadata. A run is consecutive records with the same key and
// headers.
type batchMetadata struct {
	encoded      wire.Metadata
	lastRunPos   int // byte position of the last run in encoded
	lastRunCount uint32
}

func (m *batchMetadata) add(index uint32, a *wire.Attributes) {
	if len(a.ID) > 0 { // each ID needs its own run
		m.encoded = m.encoded.Append(1, *a)
		return
	}
	if len(m.encoded) == 0 {
		if !a.Keyed && len(a.Headers) == 0 {
			return
		}
		if m.lastRunCount = index; index > 0 {
			m.encoded = m.encoded.Append(index, wire.Attributes{})
		}
	}
	if !m.continuesRun(a) {
		m.lastRunPos, m.lastRunCount = len(m.encoded), 0
	}
	m.lastRunCount++
	m.encoded = m.encoded[:m.lastRunPos].Append(m.lastRunCount, *a)
}

// continuesRun reports whether a has the attributes of the last run.
func (m *batchMetadata) continuesRun(a *wire.Attributes) bool {
	run := m.encoded[m.lastRunPos:]
	if !bytes.Contains(run, a.Key) { // much cheaper than decoding the run
		return false
	}
	reader := run.Reader(0)
	last := reader.Next()
	return last.Keyed == a.Keyed && last.Null == a.Null && bytes.Equal(last.Key, a.Key) && bytes.Equal(last.Headers, a.Headers)
}

// rejected reports whether a broker rejected every write of the batch, so that it is known not to be stored.
func (b *batch) rejected() bool { return b.rejection != nil && b.unresolved == 0 }

// outcome returns the error for a batch that was sent and is not retried again: its last rejection if it is known not to
// be stored, and otherwise unknown.
func (b *batch) outcome(unknown error) error {
	if b.rejected() {
		return b.rejection
	}
	return unknown
}
