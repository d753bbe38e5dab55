package client

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

const (
	// maxWrite is how much goes into one Write: enough that its cost does not show.
	maxWrite = 256 << 10
	// maxIdempotent bounds the batches of an idempotent publish queue that are sent and not answered. The broker recognises
	// the last 64 batches of a producer, so every one of these would be.
	maxIdempotent = 32
	// maxFree bounds the buffers that a publisher keeps, and keepRecords their size.
	maxFree     = 32
	keepRecords = 256 << 10
)

// publishQueue holds a publisher's pending batches and the QUIC stream they are sent on. Its state is guarded by
// the publisher's lock, which every method in this file requires.
type publishQueue struct {
	p *Publisher
	// shard is the one shard of an idempotent publish queue. Other queues ignore it.
	shard uint32
	// leader is the broker that leads the queue's shards, or "" if it is unknown or unreachable.
	leader string

	// batches holds the unfinished batches, in their order: batches[i] has the id base+i, nil if it finished
	// before those in front of it. batches[:next] was sent on the present stream.
	batches []*batch
	base    uint64
	next    int
	// open holds, by shard, the batch that records may still be added to; it is in the queue at or behind next.
	open []*batch

	// parked says that the writer sleeps; wake (cap 1) wakes it up.
	parked bool
	wake   chan struct{}
	// stream is what the publish queue writes to, nil while there is none.
	stream *publishStream
	pin    pinner
	// writing is when the present Write began, zero if there is none.
	writing time.Time
	// loneAt is when the last write ended if it had a single record, and otherwise zero.
	loneAt time.Time
	// declined is a direct write that the stream did not accept. The writer sends it next.
	declined outgoing
	// inflight counts batches of this stream without an answer.
	inflight int
	// late counts answers that may still come for batches that were given up.
	late int
	// lastStored is the highest id of an acknowledged batch.
	lastStored uint64

	// The producer of an idempotent publish queue: sequences count from 0 for each producer id.
	producer     uint64
	hasProducer  bool
	nextSequence uint64

	// draining says that the number broken can never be filled: nothing is sent any more until all that was sent under
	// this producer id is answered.
	draining bool
	broken   uint64
	// full says that it cannot be filled because the stream has no room: then there is none for what follows either.
	full *Error
	// stopped is the error for the batches behind a failed one, if the publisher has StopOnError.
	stopped error

	// failures counts what went wrong since the last answer, trouble is the last of it, and pause the wait that a
	// broker has asked for.
	failures int
	trouble  error
	pause    time.Duration
	// hold keeps everything back until then: a batch that a broker has refused for now is to be sent again.
	hold time.Time
	// leaving says why nothing more is sent on this stream: the broker cannot serve or does not lead, and another one is asked as
	// soon as all that was sent is answered.
	leaving error
	// addr is the broker to use, "" for any; hops counts the redirects since the last answer.
	addr string
	hops int
}

func newPublishQueue(p *Publisher, shard uint32) *publishQueue {
	return &publishQueue{p: p, shard: shard, base: 1, wake: make(chan struct{}, 1)}
}

// add appends a record, for which room was taken, to the batch that it belongs to. It reports whether the batch has
// become due for the writer.
func (q *publishQueue) add(m *Message, a *wire.Attributes) (_ *Pending, due bool) {
	size := recordSize(m, a)
	slot, keyed := q.slot(m)
	b := q.open[slot]
	if b != nil && !q.accepts(b, m, size, keyed) {
		b.full = true
		b = nil
	}
	fresh := b == nil
	if fresh {
		b = &batch{
			id: q.base + uint64(len(q.batches)), records: q.p.buffer(), created: time.Now(), done: make(chan struct{}),
		}
		if m.keyed() {
			q.p.refreshRouting(b.created)
		}
		if r := q.p.routing; r != nil && r.known {
			b.shards = r.Shards
		}
		if keyed {
			b.key, b.keyed = bytes.Clone(m.Key), true
		}
		q.batches = append(q.batches, b)
		q.open[slot] = b
		q.p.arm()
	}
	b.records = wire.AppendRecord(b.records, m.Payload)
	b.meta.add(b.count, a)
	b.size += size
	b.count++
	if int(b.count) >= q.p.cfg.MaxBatchRecords || b.size >= q.p.cfg.MaxBatchBytes {
		b.full = true
		q.open[slot] = nil
	}
	return b.pending(), fresh || b.full
}

// slot is the index in open for a message, and says whether its batch goes out with a key.
func (q *publishQueue) slot(m *Message) (slot int, keyed bool) {
	if m.keyed() {
		r := q.p.routing
		keyed = !r.known || r.Count > 1
		if r.known {
			slot = int(r.shard(m))
		}
	}
	if q.p.cfg.numbers() {
		slot = 0 // a publish queue of its own
	}
	for len(q.open) <= slot {
		q.open = append(q.open, nil)
	}
	return slot, keyed
}

// accepts says whether a batch of the right slot can take one more record.
func (q *publishQueue) accepts(b *batch, m *Message, size int, keyed bool) bool {
	if b.size+size > q.p.cfg.MaxBatchBytes {
		return false
	}
	if r := q.p.routing; r != nil && !r.known {
		return b.keyed == keyed && bytes.Equal(b.key, m.Key)
	}
	return true
}

// rouse wakes the writer if it sleeps.
func (q *publishQueue) rouse() {
	if q.parked {
		q.parked = false
		select {
		case q.wake <- struct{}{}:
		default: // one is under way
		}
	}
}

// wait is how long the batch at next lingers: 0 if it is due, and -1 if there is nothing to send.
func (q *publishQueue) wait(now time.Time) time.Duration {
	for q.next < len(q.batches) && q.batches[q.next] == nil {
		q.next++
	}
	p := q.p
	switch {
	case q.next == len(q.batches) || q.leaving != nil || q.batches[q.next].blocked():
		return -1
	case q.stopped != nil && q.batches[q.next].sent == 0:
		return -1
	case p.cfg.numbers() && (q.draining || !q.hasProducer), p.cfg.Idempotent && q.inflight >= maxIdempotent:
		return -1
	case q.hold.After(now):
		return q.hold.Sub(now)
	case p.cfg.Linger == 0 || p.flushing > 0 || p.budget.HasWaiters():
		return 0
	}
	for _, b := range q.batches[q.next:] {
		if b != nil && b.full {
			return 0
		}
	}
	return max(0, p.cfg.Linger-now.Sub(q.batches[q.next].created))
}

// take encodes batches that are due behind out and counts them as sent. The caller writes them at once.
func (q *publishQueue) take(out []byte, now time.Time) []byte {
	p := q.p
	for q.wait(now) == 0 {
		b := q.batches[q.next]
		if len(out) > 0 && len(out)+b.size > maxWrite {
			break
		}
		meta := b.meta.encoded
		if len(meta) > 0 && !q.stream.hasMetadata {
			if meta.HasHeaders() {
				if !q.rejectHeaders(b) {
					return out[:0]
				}
				continue
			}
			meta = nil
		}
		q.detach(b)
		if p.cfg.numbers() && !b.numbered {
			b.numbered, b.sequence = true, q.nextSequence
			q.nextSequence++
		}
		out = q.pin.appendPin(out, p.client.cfg.Tenant, p.stream, b.shards)
		out = wire.AppendPublish(out, &wire.Publish{
			Acked: !p.cfg.Unacked, RequestID: b.id, AckMode: wire.AckPerBatch,
			Idempotent: b.numbered, ProducerID: q.producer, Sequence: b.sequence,
			Keyed: b.keyed, Key: b.key,
			Tenant: p.tenant, Namespace: p.namespace, Stream: p.name,
			Records: wire.Records{Count: b.count, Bytes: b.records, Meta: meta},
		})
		b.sent++
		q.next++
		q.inflight++
		if !p.cfg.resends() && !b.numbered && !q.canTakeBack() {
			p.recycle(b)
		}
	}
	return out
}

// detach ends the adding to a batch.
func (q *publishQueue) detach(b *batch) {
	b.full = true
	for i, o := range q.open {
		if o == b {
			q.open[i] = nil
		}
	}
}

// find returns the batch that an answer is for.
func (q *publishQueue) find(id uint64) *batch {
	if id < q.base || id-q.base >= uint64(q.next) {
		return nil
	}
	return q.batches[id-q.base]
}

// finish settles a batch.
func (q *publishQueue) finish(b *batch, err error) {
	p := q.p
	i := int(b.id - q.base)
	q.batches[i] = nil
	q.detach(b)
	if i < q.next && b.sent > 0 {
		q.answered()
	}
	b.leaveSpan()
	b.err = err
	if err != nil {
		if p.firstErr == nil {
			p.firstErr = err
		}
		q.stop(err)
	}
	p.recycle(b)
	p.budget.Release(b.size, int(b.count))
	close(b.done)
	q.trim()
}

// trim drops finished batches at the front.
func (q *publishQueue) trim() {
	for len(q.batches) > 0 && q.batches[0] == nil {
		q.batches = q.batches[1:]
		q.base++
		if q.next > 0 {
			q.next--
		}
	}
}

// requeue gives a batch a new place at the end, to be sent again.
func (q *publishQueue) requeue(b *batch) {
	i := int(b.id - q.base)
	q.batches[i] = nil
	b.leaveSpan() // it will follow newer batches, which must not wait for it
	q.answered()
	q.trim()
	b.id = q.base + uint64(len(q.batches))
	q.batches = append(q.batches, b)
}

// finishAll settles what is left, sent or not.
func (q *publishQueue) finishAll(cause error) {
	for _, b := range q.unfinished(len(q.batches)) {
		q.finish(b, q.givenUp(b, cause))
	}
}

// unfinished lists what is left of the first n in the queue.
func (q *publishQueue) unfinished(n int) []*batch {
	var left []*batch
	for _, b := range q.batches[:n] {
		if b != nil {
			left = append(left, b)
		}
	}
	return left
}

// givenUp is what becomes of a batch because of cause. One that was never written is known not to be stored.
func (q *publishQueue) givenUp(b *batch, cause error) error {
	if b.sent > 0 {
		return unknownOutcome(cause)
	}
	if isAnswer(cause) || errors.Is(cause, ErrClosed) {
		return cause
	}
	return &Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow,
		Message: fmt.Sprintf("a batch of %d records was not sent", b.count), Err: cause,
	}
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

// arm makes sure that batches are looked at before the first one is overdue. The lock is held.
func (p *Publisher) arm() {
	if !p.armed {
		p.armIn(p.client.cfg.PublishTimeout)
	}
}

func (p *Publisher) armIn(d time.Duration) {
	p.armed = true
	if p.expiry == nil {
		p.expiry = time.AfterFunc(d, p.expire)
	} else {
		p.expiry.Reset(d)
	}
}

// expire settles what is overdue.
func (p *Publisher) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed = false
	if p.life.Err() != nil {
		return
	}
	timeout := p.client.cfg.PublishTimeout
	now := time.Now()
	oldest := now
	left := false
	for _, q := range p.queues {
		q.expire(now.Add(-timeout))
		for _, b := range q.batches {
			if b != nil {
				left = true
				if b.created.Before(oldest) {
					oldest = b.created
				}
			}
		}
	}
	if left {
		p.armIn(max(timeout-now.Sub(oldest), time.Millisecond))
	}
}

// expire settles the batches of a publish queue that were made before since. The lock is held.
func (q *publishQueue) expire(since time.Time) {
	p := q.p
	err := fmt.Errorf("no response within %v", p.client.cfg.PublishTimeout)
	if !q.writing.IsZero() && q.writing.Before(since) {
		// The broker has not read for as long: a new stream may be better off.
		q.stream.fail(err)
	}
	for _, b := range q.unfinished(len(q.batches)) {
		if b.created.After(since) || q.queueIndex(b) < 0 {
			continue
		}
		switch {
		case b.sent == 0:
			q.finish(b, &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: "the records could not be sent", Err: errors.Join(err, q.trouble)})
		case p.cfg.Idempotent:
			// It may be stored or not, and so may those behind it. Nothing can follow it under this producer.
			if e := q.newEpoch(unknownOutcome(q.withLastFailure(err))); q.stream != nil {
				q.stream.fail(e)
			}
		default:
			if q.queueIndex(b) < q.next {
				q.late++
			}
			q.finish(b, unknownOutcome(err))
		}
	}
}

// withLastFailure adds the reason for the retries, as text only: its retry class does not apply to an unknown outcome.
func (q *publishQueue) withLastFailure(err error) error {
	if q.trouble == nil {
		return err
	}
	return fmt.Errorf("%w; last failure: %s", err, q.trouble.Error())
}

// queueIndex is where a batch is in the queue, -1 if it is finished. The lock is held.
func (q *publishQueue) queueIndex(b *batch) int {
	if b.id < q.base || b.id-q.base >= uint64(len(q.batches)) || q.batches[b.id-q.base] != b {
		return -1
	}
	return int(b.id - q.base)
}
