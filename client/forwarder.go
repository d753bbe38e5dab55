package client

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

// Forward is for relays only. It is a batch received from another publisher, which a [Forwarder] sends unchanged.
type Forward struct {
	// Key selects the shard if Keyed is set.
	Key   []byte
	Keyed bool
	// Shards is the shard count and routing that the broker uses to map Key, even if shards were added since. If Count
	// is 0, or the broker does not support pin_shards, the broker uses the stream's current count.
	Shards Shards
	// Exact sends Shards with wire.PinShards.Exact. The batch then fails with wire.ReasonShardsSealed if shards were added.
	Exact bool
	// Shard, if set, selects the shard instead of Key.
	Shard *uint32
	// Records contains the encoded records. Do not modify or reuse Key or Records until Done is called.
	Records wire.Records
	// Idempotent sends the batch with the original publisher's Producer and Sequence, so resends are deduplicated.
	Idempotent         bool
	Producer, Sequence uint64
	// Done is called exactly once, from any goroutine, with the offset of the first record or an error. The error is
	// usually an *Error, a *RefusedError or ErrClosed. Done must not block.
	Done func(offset uint64, err error)
	// Duplicates is set before Done is called. It lists the records that were not stored because of their message IDs.
	// The offset then applies to the other records.
	Duplicates wire.Duplicates
	// DuplicateShards is set with Duplicates if Exact is set. It locates the originals that are in another shard.
	DuplicateShards wire.DuplicateShards

	id           uint64
	queuedAt     time.Time
	sent         bool // the batch was written to a transport stream and may be stored
	awaitsResend bool // the broker rejected the batch without storing it; it will be resent to another broker
	unanswered   bool // an earlier write of this idempotent batch got no response, so a rejection does not show that it is not stored
}

// Forwarder is for relays only; applications use [Publisher]. It forwards batches to one stream in the order of the
// Send calls. After a lost connection, idempotent batches in flight are resent with their original sequence numbers,
// and other batches in flight fail with ErrOutcomeUnknown. All methods are safe for concurrent use.
type Forwarder struct {
	client                  *Client
	stream                  Stream
	tenant, namespace, name []byte
	wake                    chan struct{} // wakes writeLoop; capacity 1

	mu sync.Mutex
	// mu guards the remaining fields.
	closed  bool
	running bool // the run goroutine is active
	// queue contains the unfinished batches. queue[i] has the ID base+i, and is nil if it finished before an earlier
	// batch. queue[:next] were written to the current transport stream, and inflight of those await a response.
	queue    []*Forward
	base     uint64
	next     int
	inflight int
	// leaveReason is the reason to switch brokers, or nil. While it is set, nothing more is sent on the current
	// transport stream. addr is the broker to connect to next, or "" for any.
	leaveReason error
	addr        string
	// gotResponse is set once the current transport stream has received a response.
	gotResponse     bool
	pin             pinner
	publisherEpoch  epochCounter
	canNameShard    bool
	onShardsChanged func(Shards)
}

const (
	// maxInflightForwards limits the batches that await a response. Further batches stay queued.
	maxInflightForwards = 1024
	// forwarderIdleTimeout is how long after its last write an empty Forwarder closes its transport stream.
	forwarderIdleTimeout = 30 * time.Second
)

// NewForwarder is for relays only. It returns a [Forwarder] for a stream, without contacting a broker.
func (c *Client) NewForwarder(s Stream) (*Forwarder, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	return &Forwarder{
		client: c, stream: s, tenant: []byte(c.cfg.Tenant), namespace: []byte(s.Namespace), name: []byte(s.Name),
		wake: make(chan struct{}, 1), base: 1,
	}, nil
}

// OnShardsChanged registers a callback. It is called with the stream's current shards when the broker reports that a
// forwarded batch's Shards field may be out of date. The callback must not block.
func (f *Forwarder) OnShardsChanged(changed func(Shards)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onShardsChanged = changed
}

// Send queues a batch without blocking. The Forwarder owns b until it calls b.Done.
func (f *Forwarder) Send(b *Forward) {
	f.mu.Lock()
	if !f.closed && !f.running {
		f.running = true
		if !f.client.goBackground(f.run) {
			f.running, f.closed = false, true
		}
	}
	if f.closed {
		f.mu.Unlock()
		b.Done(0, ErrClosed)
		return
	}
	b.id, b.queuedAt, b.sent, b.awaitsResend = f.base+uint64(len(f.queue)), time.Now(), false, false
	if err := f.checkSize(b); err != nil {
		f.mu.Unlock()
		b.Done(0, err)
		return
	}
	f.queue = append(f.queue, b)
	f.mu.Unlock()
	sleep.Wake(f.wake)
}

// checkSize rejects a batch whose frame would exceed the frame limit. The broker would close the transport stream on
// such a frame, which leaves the outcome of every batch in flight unknown.
func (f *Forwarder) checkSize(b *Forward) error {
	if b.Records.Size() <= wire.MaxPayload/8 { // fits in either encoding, with any key and name
		return nil
	}
	var size int
	if b.Shard != nil && !b.needsBinaryShard() {
		size = len(wire.AppendMessage(nil, f.explicitPublish(b))) - wire.HeaderLen
	} else if e, ok := errors.AsType[*wire.TooLargeError](f.binaryPublish(b, b.Records).Check()); ok {
		size = int(e.Length)
	}
	if size <= wire.MaxPayload {
		return nil
	}
	return &Error{
		Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Reason: wire.ReasonTooLarge,
		Message: fmt.Sprintf("the batch is too large to forward: with its stream name and key it needs a frame of %d bytes, "+
			"and the limit is %d; nothing was written", size, wire.MaxPayload),
	}
}

// Close stops the Forwarder. Batches that may have been stored fail with ErrOutcomeUnknown, and other pending
// batches fail with ErrClosed. Their Done functions may run after Close returns.
func (f *Forwarder) Close() {
	f.mu.Lock()
	f.closed = true
	idle := !f.running
	f.mu.Unlock()
	sleep.Wake(f.wake)
	if idle {
		f.failAll(ErrClosed)
	}
}

// encodeQueued appends to out the frames of all batches that can be sent now, and marks those batches as sent.
func (f *Forwarder) encodeQueued(out []byte, st *publishStream) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.leaveReason == nil && f.next < len(f.queue) && f.inflight < maxInflightForwards {
		b := f.queue[f.next]
		if b == nil {
			f.next++
			continue
		}
		if len(out) > 0 && len(out)+b.Records.Size() > maxWriteSize || b.Shard != nil && !f.canNameShard {
			break
		}
		records := b.Records
		if st.unsupported(records.Meta) != nil || !st.hasFields && b.needsFields() {
			break // writeLoop fails this batch on its next iteration
		}
		if !st.hasMetadata {
			records.Meta = nil
		}
		out = f.publisherEpoch.appendOnce(out)
		if b.Keyed || b.Shards.Count != 0 || b.Exact || f.pin.exact { // an exact pin also applies to batches without a key
			out = f.pin.appendPin(out, f.client.cfg.Tenant, f.stream, b.Shards, b.Exact)
		}
		if b.Shard != nil && !b.needsBinaryShard() {
			out = wire.AppendMessage(out, f.explicitPublish(b))
		} else {
			out = wire.AppendPublish(out, f.binaryPublish(b, records))
		}
		b.sent, b.awaitsResend = true, false
		f.next++
		f.inflight++
	}
	return out
}

// find returns the unfinished batch with this ID if it was written to the current transport stream, and otherwise nil.
// The caller holds mu.
func (f *Forwarder) find(id uint64) *Forward {
	if id < f.base || id-f.base >= uint64(f.next) {
		return nil
	}
	return f.queue[id-f.base]
}

// remove deletes a batch from the queue. The caller holds mu, and must call b.Done after unlocking.
func (f *Forwarder) remove(b *Forward) {
	i := int(b.id - f.base)
	f.queue[i] = nil
	if i < f.next && !b.awaitsResend {
		f.inflight--
	}
	for len(f.queue) > 0 && f.queue[0] == nil {
		f.queue = f.queue[1:]
		f.base++
		if f.next > 0 {
			f.next--
		}
	}
}

// deferResend marks b for resending, because the current broker cannot serve the shard. The Forwarder stops sending on
// the current transport stream and resends b to addr, or to any broker if addr is empty. The caller holds mu.
func (f *Forwarder) deferResend(b *Forward, reason error, addr string) {
	if !b.awaitsResend {
		b.awaitsResend = true
		f.inflight--
	}
	f.leaveReason = reason
	f.addr = addr
}

// handleResponse completes or requeues the batch that a response refers to. The from parameter is the broker's address.
func (f *Forwarder) handleResponse(a publishResponse, from string) error {
	f.mu.Lock()
	if a.newShards != nil {
		notify := f.onShardsChanged
		f.mu.Unlock()
		if notify != nil {
			notify(*a.newShards)
		}
		return nil
	}
	b := f.find(a.id)
	if b == nil || b.awaitsResend {
		f.mu.Unlock()
		return &ProtocolError{Where: wherePublish, Err: fmt.Errorf("response to request %d, which is not in flight", a.id)}
	}
	if err := checkDuplicates(a.duplicates, b.Records.Count); err != nil {
		f.mu.Unlock()
		return err
	}
	f.gotResponse, b.Duplicates, b.DuplicateShards = true, a.duplicates, a.duplicateShards
	// At the in-flight limit, writeLoop is blocked until this response frees a slot.
	throttled := f.inflight >= maxInflightForwards && f.next < len(f.queue)
	var err error
	switch {
	case a.refused != nil && a.refused.Reason.Kind == wire.RefusedNotLeader:
		f.deferResend(b, errors.New("another broker leads the shard"), a.refused.Reason.Addr)
	case a.refused != nil && f.leaveReason != nil && a.refused.Reason.Kind == wire.RefusedGap:
		f.deferResend(b, f.leaveReason, f.addr) // the sequence gap is an earlier batch that awaits a resend
	case a.refused != nil:
		err = refusedErrorOf(a.refused)
	case a.shardsSealed(): // no attempt was stored, and every broker would reject the batch
		err = a.failure
	case a.failure != nil && a.failure.Code == wire.CodeDraining:
		f.client.pool.MarkDraining(from)
		f.deferResend(b, a.failure, "") // an empty address prefers a broker that is already connected
	case a.failure != nil:
		if err = a.failure; b.unanswered && !a.failure.permanent() && a.failure.Retry != wire.RetryOutcomeUnknown {
			err = unknownOutcome(err)
		}
		if shouldFailOver(a.failure) && f.leaveReason == nil && !f.client.pool.OnlyBroker(from) {
			f.leaveReason, f.addr = a.failure, f.client.pool.FailOver(from)
		}
	}
	awaitsResend, leaving := b.awaitsResend, f.leaveReason != nil
	if !awaitsResend {
		f.remove(b)
	}
	f.mu.Unlock()
	if !awaitsResend {
		b.Done(a.offset, err)
	}
	if leaving || awaitsResend || throttled {
		sleep.Wake(f.wake)
	}
	return nil
}

func (f *Forwarder) failAll(cause error) {
	f.failMatching(func(*Forward) bool { return true }, cause)
}

func (f *Forwarder) failMatching(match func(*Forward) bool, cause error) {
	f.mu.Lock()
	var finished []*Forward
	for _, b := range f.queue {
		if b != nil && match(b) {
			finished = append(finished, b)
		}
	}
	for _, b := range finished {
		f.remove(b)
	}
	f.mu.Unlock()
	for _, b := range finished {
		switch {
		case b.sent && !b.awaitsResend || b.unanswered:
			b.Done(0, unknownOutcome(cause))
		case isDefinitive(cause) || errors.Is(cause, ErrClosed):
			b.Done(0, cause)
		default:
			const message = "the records could not be forwarded, because the upstream is unreachable"
			b.Done(0, &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: message, Err: cause})
		}
	}
}

// errNoExplicitShard is the error for a batch with Shard set if the broker is too old to support that field. Such a
// broker would route the batch by its key.
var errNoExplicitShard = &Error{
	Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: "explicit_shard",
	Message: "the upstream broker does not support publishing to an explicit shard",
}

// binaryPublish returns the binary form of a batch with the given records.
func (f *Forwarder) binaryPublish(b *Forward, records wire.Records) *wire.Publish {
	p := &wire.Publish{
		Acked: true, RequestID: b.id, AckMode: wire.AckPerBatch,
		Idempotent: b.Idempotent, ProducerID: b.Producer, Sequence: b.Sequence,
		Keyed: b.Keyed, Key: b.Key, Tenant: f.tenant, Namespace: f.namespace, Stream: f.name, Records: records,
	}
	if b.Shard != nil {
		p.HasShard, p.Shard = true, *b.Shard
	}
	return p
}

// errNoFields is the error for a batch that needs FeatureHiRecordFields if the broker does not have it.
var errNoFields = &UnsupportedError{What: "null values, producer times, record sequences and metadata for an explicit shard"}

// needsBinaryShard reports whether the batch names a shard and has metadata that the JSON form would lose.
func (b *Forward) needsBinaryShard() bool {
	meta := b.Records.Meta
	return b.Shard != nil && len(meta) > 0 && (!b.Keyed || !bytes.Equal(meta, wire.Metadata(nil).Append(b.Records.Count, wire.Attributes{Keyed: true, Key: b.Key})))
}

func (b *Forward) needsFields() bool { return b.needsBinaryShard() || b.Records.Meta.HasFields() }

// explicitPublish returns the JSON form of a batch, in which brokers of earlier releases accept a shard.
func (f *Forwarder) explicitPublish(b *Forward) wire.Message {
	var key []byte
	if b.Keyed {
		key = append([]byte{}, b.Key...)
	}
	to := f.client.streamRef(f.stream)
	if b.Idempotent {
		return &wire.PublishIdempotent{
			TenantID: to.TenantID, Namespace: to.Namespace, Stream: to.Stream, Records: b.Records, Key: key, Shard: b.Shard,
			RequestID: b.id, ProducerID: b.Producer, Sequence: b.Sequence,
		}
	}
	return &wire.PublishBatchJSON{
		TenantID: to.TenantID, Namespace: to.Namespace, Stream: to.Stream, Records: b.Records, Key: key, Shard: b.Shard,
		RequestID: &b.id, Ack: wire.AckPerBatch,
	}
}
