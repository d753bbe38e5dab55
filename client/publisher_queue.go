package client

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// maxWriteSize limits the bytes of the batches that are combined in one Write. A larger batch is written alone.
	maxWriteSize = 256 << 10
	// maxIdempotentInflight limits the unacknowledged batches of an idempotent queue. Further batches stay queued. The
	// limit must not exceed the broker's deduplication window, which is 64 batches per producer.
	maxIdempotentInflight = 32
	// maxFreeBuffers and maxFreeBufferSize limit the number and capacity of the buffers that are kept for reuse.
	maxFreeBuffers    = 32
	maxFreeBufferSize = 256 << 10
)

// publishQueue contains a publisher's pending batches and the transport stream that they are sent on. Publisher.mu
// guards all fields, and every publishQueue method in this file requires that lock.
type publishQueue struct {
	p *Publisher
	// shard is the only shard that the queue serves, if the publisher uses sequence numbers. Otherwise it is ignored.
	shard uint32
	// leader is the broker that leads the queue's shards, or "" if it is unknown or unreachable.
	leader string

	// batches contains the unfinished batches in order. batches[i] has the ID base+i, and is nil if it finished before
	// an earlier batch. batches[:next] were sent on the current transport stream, or are held for rerouting.
	batches []*batch
	base    uint64
	next    int
	// openBatches contains, for each shard, the batch that accepts new records. That batch has not been sent.
	openBatches []*batch

	// writerParked is set while the queue's goroutine waits on the wake channel, which has capacity 1.
	writerParked bool
	wake         chan struct{}
	// stream is the current transport stream, or nil if there is none.
	stream         *publishStream
	pin            pinner
	publisherEpoch epochCounter
	// confirmed is the shard count of the last batch that was acknowledged on this transport stream.
	confirmed Shards
	// writeStart is when the Write in progress began, or zero if there is none.
	writeStart time.Time
	// singleWriteAt is when the last write ended, if that write contained a single record. Otherwise it is zero.
	singleWriteAt time.Time
	// deferredWrite contains frames that writeDirect could not write without blocking. writeLoop sends them next.
	deferredWrite outgoingWrite
	// inflight counts the batches on this transport stream that await a response.
	inflight int
	// lateResponses counts the responses that may still arrive for batches that timed out.
	lateResponses int
	// lastStored is the highest id of a batch whose response shows that it was stored, or may have been.
	lastStored uint64
	// lastSentHadIDs is set if the most recently sent batch has message IDs.
	lastSentHadIDs bool

	// These fields identify an idempotent queue's producer. Sequence numbers start at 0 for each producer ID.
	producer     uint64
	hasProducer  bool
	nextSequence uint64
	// skippedSequence is set if a held batch had a sequence number, so the rebuilt batches need a new producer ID.
	skippedSequence bool

	// draining is set when the batch numbered missingSequence will never be stored. The queue then sends nothing until
	// every batch sent under the current producer ID has a response.
	draining        bool
	missingSequence uint64
	// streamFullErr is set if the batch numbered missingSequence was rejected because the stream is full. Later batches
	// fail with the same error.
	streamFullErr *Error
	// stopErr is the error for the batches after a failed one, if the publisher has StopOnError.
	stopErr error

	// failures counts the errors since the last acknowledgement, and lastErr is the most recent one. retryAfter is the
	// delay that a broker requested.
	failures   int
	lastErr    error
	retryAfter time.Duration
	// notBefore is the earliest time at which sending resumes after a retryable rejection.
	notBefore time.Time
	// leaveReason is the reason to switch brokers, or nil. It is set when the broker cannot serve or does not lead the
	// shard. The queue then stops sending, and switches once no batch is in flight.
	leaveReason error
	// addr is the broker for the next transport stream, or "" for any. redirects counts the redirects since the last
	// acknowledgement.
	addr      string
	redirects int
}

func newPublishQueue(p *Publisher, shard uint32) *publishQueue {
	return &publishQueue{p: p, shard: shard, base: 1, wake: make(chan struct{}, 1)}
}

// add appends a record to its shard's open batch. The caller has acquired budget for the record. The second result
// reports whether the batch is new or sealed, in which case the caller must wake the writer.
func (q *publishQueue) add(m *Message, a *wire.Attributes) (_ *Pending, due bool) {
	size := recordSize(m, a)
	slot, keyed := q.slot(m)
	b := q.openBatches[slot]
	if b != nil && !q.accepts(b, m, size, keyed) {
		b.sealed = true
		b = nil
	}
	fresh := b == nil
	if fresh {
		b = &batch{
			id: q.base + uint64(len(q.batches)), records: q.p.takeBuffer(), created: time.Now(), done: make(chan struct{}),
			hasIDs: m.ID != "", keyOmitted: m.keyed() && !a.Keyed,
		}
		if m.keyed() {
			q.p.refreshRouting(b.created)
		}
		if r := q.p.routing; r != nil && r.known {
			b.shards = r.Shards
		}
		if keyed || b.keyOmitted {
			b.key, b.keyed = bytes.Clone(m.Key), keyed
		}
		q.batches = append(q.batches, b)
		q.openBatches[slot] = b
		q.p.armExpiry()
	}
	b.records = wire.AppendRecord(b.records, m.Payload)
	b.meta.add(b.count, a)
	q.p.lastSerial++
	b.addSerial(q.p.lastSerial)
	b.size += size
	b.count++
	if int(b.count) >= q.p.cfg.MaxBatchRecords || b.size >= q.p.cfg.MaxBatchBytes || b.hasIDs && b.count >= wire.MaxBatchIDs {
		b.sealed = true
		q.openBatches[slot] = nil
	}
	return b.newPending(), fresh || b.sealed
}

// slot returns a message's index in openBatches, and reports whether its batch is sent with a key.
func (q *publishQueue) slot(m *Message) (slot int, keyed bool) {
	if m.keyed() {
		r := q.p.routing
		keyed = !r.known || r.Count > 1
		if r.known {
			slot = int(r.shard(m))
		}
	}
	if q.p.cfg.usesSequences() {
		slot = 0 // with sequence numbers, each queue serves a single shard
	}
	for len(q.openBatches) <= slot {
		q.openBatches = append(q.openBatches, nil)
	}
	return slot, keyed
}

// accepts reports whether m can be added to b, the open batch of its slot.
func (q *publishQueue) accepts(b *batch, m *Message, size int, keyed bool) bool {
	if b.size+size > q.p.cfg.MaxBatchBytes || b.hasIDs != (m.ID != "") {
		return false
	}
	if r := q.p.routing; r != nil && !r.known {
		return b.keyed == keyed && bytes.Equal(b.key, m.Key)
	}
	return true
}

func (q *publishQueue) wakeWriter() {
	if q.writerParked {
		q.writerParked = false
		sleep.Wake(q.wake)
	}
}

// sendDelay returns the time until batches[next] is due: 0 if it is due now, or -1 if nothing can be sent.
func (q *publishQueue) sendDelay(now time.Time) time.Duration {
	for q.next < len(q.batches) && (q.batches[q.next] == nil || q.p.holds(q.batches[q.next])) {
		q.next++
	}
	p := q.p
	switch {
	case q.next == len(q.batches) || q.leaveReason != nil || q.batches[q.next].blocked() || q.mustSendAlone(q.batches[q.next]):
		return -1
	case q.stopErr != nil && q.batches[q.next].sendCount == 0, q.awaitsConfirmation(q.batches[q.next], now):
		return -1
	case p.cfg.usesSequences() && (q.draining || !q.hasProducer), p.cfg.Idempotent && q.inflight >= maxIdempotentInflight:
		return -1
	case q.notBefore.After(now):
		return q.notBefore.Sub(now)
	case p.cfg.Linger == 0 || p.activeFlushes > 0 || p.budget.HasWaiters():
		return 0
	}
	for _, b := range q.batches[q.next:] {
		if b != nil && b.sealed {
			return 0
		}
	}
	return max(0, p.cfg.Linger-now.Sub(q.batches[q.next].created))
}

// encodeDue appends the frames of the due batches to out and marks the batches as sent. The caller must write the
// result before any other frames.
func (q *publishQueue) encodeDue(out []byte, now time.Time) []byte {
	p := q.p
	for q.sendDelay(now) == 0 {
		b := q.batches[q.next]
		if len(out) > 0 && len(out)+b.size > maxWriteSize {
			break
		}
		meta := b.meta.encoded
		if err := q.stream.unsupported(meta); err != nil {
			if !q.rejectUnsupported(b, err) {
				return out[:0]
			}
			continue
		}
		if len(meta) > 0 && !q.stream.hasMetadata {
			meta = nil
		}
		q.seal(b)
		if q.lastSentHadIDs = b.hasIDs; p.cfg.usesSequences() && !b.sequenced && !b.hasIDs {
			b.sequenced, b.sequence = true, q.nextSequence
			q.nextSequence++
		}
		out = q.publisherEpoch.appendOnce(out)
		out = q.pin.appendPin(out, p.client.cfg.Tenant, p.stream, b.shards, q.pinsExactly(b))
		out = wire.AppendPublish(out, &wire.Publish{
			Acked: !p.cfg.Unacked, RequestID: b.id, AckMode: wire.AckPerBatch,
			Idempotent: b.sequenced, ProducerID: q.producer, Sequence: b.sequence,
			Keyed: b.keyed, Key: b.key,
			Tenant: p.tenant, Namespace: p.namespace, Stream: p.name,
			Records: wire.Records{Count: b.count, Bytes: b.records, Meta: meta},
		})
		b.sendCount++
		b.unresolved++
		q.next++
		q.inflight++
		if !p.cfg.resends() && !b.sequenced && !q.retainsRecords() && !q.pin.exact {
			p.recycle(b)
		}
	}
	return out
}

func (q *publishQueue) seal(b *batch) {
	b.sealed = true
	for i, o := range q.openBatches {
		if o == b {
			q.openBatches[i] = nil
		}
	}
}

// find returns the unfinished batch with this ID if it was sent on the current transport stream, and otherwise nil.
func (q *publishQueue) find(id uint64) *batch {
	if id < q.base || id-q.base >= uint64(q.next) {
		return nil
	}
	return q.batches[id-q.base]
}

// remove takes a batch out of the queue.
func (q *publishQueue) remove(b *batch) {
	i := int(b.id - q.base)
	q.batches[i] = nil
	q.seal(b)
	if i < q.next && b.sendCount > 0 {
		q.decrementInflight()
	}
	b.leaveSpan()
	q.dropFinished()
}

// finish completes a batch with err, or successfully if err is nil, and releases its budget.
func (q *publishQueue) finish(b *batch, err error) {
	p := q.p
	q.remove(b)
	if err != nil {
		if b.maybeStored && !errors.Is(err, ErrOutcomeUnknown) {
			err = unknownOutcome(err)
		}
		err = b.withShard(err)
		b.err = err
		if p.firstErr == nil {
			p.firstErr = err
		}
		q.stop(err)
	}
	p.recycle(b)
	p.budget.Release(b.size, int(b.count))
	b.complete()
	p.wakeRerouting()
}

func (q *publishQueue) dropFinished() {
	for len(q.batches) > 0 && q.batches[0] == nil {
		q.batches = q.batches[1:]
		q.base++
		if q.next > 0 {
			q.next--
		}
	}
}

// requeue moves a batch to the end of the queue, under a new ID, to be resent.
func (q *publishQueue) requeue(b *batch) {
	i := int(b.id - q.base)
	q.batches[i] = nil
	b.leaveSpan() // b now follows newer batches of its shard, so they must not wait for b
	q.decrementInflight()
	q.dropFinished()
	b.id = q.base + uint64(len(q.batches))
	q.batches = append(q.batches, b)
}

func (q *publishQueue) failAll(cause error) {
	for _, b := range q.unfinished(len(q.batches)) {
		q.finish(b, q.failureFor(b, cause))
	}
}

// unfinished returns a copy of batches[:n] without the finished batches.
func (q *publishQueue) unfinished(n int) []*batch {
	var batches []*batch
	for _, b := range q.batches[:n] {
		if b != nil {
			batches = append(batches, b)
		}
	}
	return batches
}

// failureFor returns the error for a batch that is abandoned because of cause. A batch is known not to be stored if it
// was never written or always rejected.
func (q *publishQueue) failureFor(b *batch, cause error) error {
	if b.sendCount > 0 && b.rejected() {
		return fmt.Errorf("%w; retries ended: %w", b.withShard(b.rejection), cause)
	}
	if b.sendCount > 0 {
		return unknownOutcome(afterRejection(cause, b.rejection))
	}
	if isDefinitive(cause) || errors.Is(cause, ErrClosed) {
		return cause
	}
	return &Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow,
		Message: fmt.Sprintf("a batch of %d records was not sent", b.count), Err: cause,
	}
}

// rejectUnsupported fails a batch that the broker does not support. It reports whether the transport stream is usable.
func (q *publishQueue) rejectUnsupported(b *batch, cause error) bool {
	switch {
	case b.sequenced:
		// The batch's sequence number would never be stored and would block later batches, so abandon the producer ID.
		q.stream.fail(q.abandonProducer(unknownOutcome(cause)))
		return false
	case b.sendCount > 0:
		q.finish(b, unknownOutcome(cause))
	default:
		q.finish(b, cause)
	}
	return true
}

// armExpiry starts the timer that enforces Config.PublishTimeout, unless it is running. The caller holds mu.
func (p *Publisher) armExpiry() {
	if !p.expiryArmed {
		p.armExpiryIn(p.client.cfg.PublishTimeout)
	}
}

func (p *Publisher) armExpiryIn(d time.Duration) {
	p.expiryArmed = true
	if p.expiryTimer == nil {
		p.expiryTimer = time.AfterFunc(d, p.expire)
	} else {
		p.expiryTimer.Reset(d)
	}
}

// expire fails the batches that have timed out, and restarts the timer for the oldest remaining batch.
func (p *Publisher) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expiryArmed = false
	if p.lifetime.Err() != nil {
		return
	}
	timeout := p.client.cfg.PublishTimeout
	now := time.Now()
	oldest := now
	pending := false
	for _, q := range p.queues {
		q.expire(now.Add(-timeout))
		for _, b := range q.batches {
			if b != nil {
				pending = true
				if b.created.Before(oldest) {
					oldest = b.created
				}
			}
		}
	}
	if pending {
		p.armExpiryIn(max(timeout-now.Sub(oldest), time.Millisecond))
	}
}

func (q *publishQueue) expire(since time.Time) {
	p := q.p
	err := fmt.Errorf("timed out after %v", p.client.cfg.PublishTimeout)
	if !q.writeStart.IsZero() && q.writeStart.Before(since) {
		// A write has been blocked for the whole timeout, so try a new transport stream.
		q.stream.fail(err)
	}
	for _, b := range q.unfinished(len(q.batches)) {
		if b.created.After(since) || q.queueIndex(b) < 0 {
			continue
		}
		switch {
		case b.sendCount == 0:
			q.finish(b, unsentError(err, q.lastErr))
		case p.cfg.Idempotent:
			// This batch and later batches may have been stored, or leave a missing sequence number, so the producer ID
			// cannot be used again.
			if e := q.abandonProducer(unknownOutcome(afterRejection(q.withLastFailure(err), b.rejection))); q.stream != nil {
				q.stream.fail(e)
			}
		default:
			if q.queueIndex(b) < q.next {
				q.lateResponses++
			}
			q.finish(b, b.outcome(unknownOutcome(afterRejection(err, b.rejection))))
		}
	}
}

// retryCause returns the error that delays the queue's oldest batch, or nil. The caller holds q.p.mu.
func (q *publishQueue) retryCause() error {
	if len(q.batches) == 0 {
		return nil
	}
	if q.failures > 0 && !isA[*redirectCause](q.lastErr) {
		if restart, ok := errors.AsType[*restartCause](q.lastErr); ok {
			return restart.cause
		}
		return q.lastErr
	}
	if rejection := q.batches[0].rejection; rejection != nil {
		return rejection
	}
	return nil
}

// withLastFailure appends the text of q.lastErr to err. It does not wrap q.lastErr, whose retry class does not apply to
// an unknown outcome.
func (q *publishQueue) withLastFailure(err error) error {
	if q.lastErr == nil {
		return err
	}
	return &retriesError{err: err, label: "last failure", attempt: q.lastErr}
}

// queueIndex returns the index of b in batches, or -1 if b is finished.
func (q *publishQueue) queueIndex(b *batch) int {
	if b.id < q.base || b.id-q.base >= uint64(len(q.batches)) || q.batches[b.id-q.base] != b {
		return -1
	}
	return int(b.id - q.base)
}
