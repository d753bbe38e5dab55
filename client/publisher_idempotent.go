package client

import (
	"context"
	"errors"
	"fmt"
	"math"

	"felix.dev/felix/broker/wire"
)

// An idempotent publish queue numbers its batches, and a number never stands for other bytes: that is what all decisions here
// keep. After any trouble the stream is given up and everything without an answer is sent again, in order and under
// the same numbers, on a new one; what the broker has stored already is only answered again.
//
// A number that can never be filled (its batch has failed for good) would block all that follow. The publish queue then takes a
// new producer id, under which counting begins at 0; what was sent under the old one can no longer be stored, as
// the missing number is in front of it.

// redirect gives a stream up for one to another broker.
type redirect struct{ addr string }

func (e *redirect) Error() string { return "the shard is led by broker " + e.addr }

// restart gives a stream up to send again after a wait.
type restart struct{ cause error }

func (e *restart) Error() string { return "retrying: " + e.cause.Error() }
func (e *restart) Unwrap() error { return e.cause }

// initProducer gets a producer id on a new stream.
func (q *publishQueue) initProducer(ctx context.Context, cn *conn, st *control) error {
	ctx, cancel := cn.requestContext(ctx)
	defer cancel()
	stop := st.interruptWith(ctx)
	id, err := st.askProducer()
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return cn.requestError(ctx, err)
	}
	q.p.mu.Lock()
	defer q.p.mu.Unlock()
	q.producer, q.hasProducer, q.nextSequence = id, true, 0
	return nil
}

// askProducer uses a request id that no batch will have.
func (st *control) askProducer() (uint64, error) {
	if _, err := st.s.Write(wire.AppendMessage(nil, &wire.ProducerInit{RequestID: math.MaxInt64})); err != nil {
		return 0, err
	}
	m, err := readMessage(st.frames)
	if err != nil {
		return 0, err
	}
	switch m := m.(type) {
	case *wire.ProducerInitOK:
		return m.ProducerID, nil
	case *wire.ErrorMsg:
		return 0, errorOf(m.Message, m.Code, m.Retry, m.Detail)
	case *wire.PublishError:
		return 0, errorOf(m.Message, m.Code, m.Retry, m.Detail)
	case *wire.Unsupported:
		return 0, &UnsupportedError{What: m.RequestType}
	}
	return 0, unexpected("producer_init", m)
}

// settleIdempotent takes an answer that is not a success. The lock is held.
func (q *publishQueue) settleIdempotent(b *batch, a answer) error {
	switch {
	case a.refused != nil:
		return q.settleRefused(b, a.refused)
	case a.failed.final() && b.sent > 1:
		// An earlier sending may have been stored, or be on its way yet, and then so may those behind it.
		return q.newEpoch(unknownOutcome(a.failed))
	case a.failed.final():
		// Neither it nor those behind it can be stored any more. They get answers of their own before they are
		// numbered anew: what is fatal for one is likely to be fatal for all.
		q.drainFrom(b)
		if a.failed.Reason == ReasonStreamFull {
			q.full = a.failed
		}
		q.finish(b, a.failed)
		return q.drained()
	case q.draining && (a.failed.Retry == wire.RetryOutcomeUnknown || b.sent > 1):
		return q.newEpoch(unknownOutcome(a.failed))
	case q.draining:
		b.held = true
		return q.drained()
	}
	// Not stored, or not known: the number tells the broker which, when it comes again.
	q.pause = max(q.pause, a.failed.RetryAfter)
	return &restart{a.failed}
}

// settleRefused takes a refusal of a number. The lock is held.
func (q *publishQueue) settleRefused(b *batch, m *wire.PublishRefused) error {
	refused := refusedErrorOf(m)
	if q.full != nil && b.sequence > q.broken && (m.Reason.Kind == wire.RefusedGap || m.Reason.Kind == wire.RefusedUnknown) {
		q.finish(b, q.full) // what was in front of it had no room
		return q.drained()
	}
	switch m.Reason.Kind {
	case wire.RefusedNotLeader:
		if m.Reason.Addr == "" || q.hops >= maxHops {
			q.addr, q.hops = "", 0
			return &restart{refused}
		}
		q.hops++
		q.addr = m.Reason.Addr
		return &redirect{m.Reason.Addr}
	case wire.RefusedGap:
		if q.draining {
			b.held = true
			return q.drained()
		}
		// The broker waits for one that is still here: it was refused or lost, and comes again first.
		if front := q.batches[0]; front.numbered && front.sequence <= m.Reason.Expected && m.Reason.Expected < b.sequence {
			return &restart{refused}
		}
	case wire.RefusedUnknown:
		if b.keyed && !q.pin.supported {
			q.p.lookUpRouting(0) // added shards may have moved the key
		}
		if !q.sentOnce() {
			break
		}
		// Neither this batch nor a later one was stored.
		if b == q.batches[0] {
			q.renumber()
			return &restart{refused}
		}
		// An earlier batch may have been, and would be duplicated under a new producer ID. Wait for its response.
		q.drainFrom(b)
		b.held = true
		return q.drained()
	case wire.RefusedExpired, wire.RefusedReused, wire.RefusedOffsetMismatch:
	}
	// What the broker has stored of this publish queue cannot be found out any more.
	return q.newEpoch(refused)
}

// drainFrom stops sending under this producer ID, because b's sequence number will never be stored. The lock is held.
func (q *publishQueue) drainFrom(b *batch) {
	if !q.draining || b.sequence < q.broken {
		q.broken = b.sequence
	}
	q.draining = true
}

// sentOnce says that everything without an answer was sent on this stream only. The lock is held.
func (q *publishQueue) sentOnce() bool {
	for _, b := range q.unfinished(q.next) {
		if b.sent > 1 {
			return false
		}
	}
	return true
}

// drained goes on under a new producer id when everything that was sent under the old one is answered. The lock is
// held.
func (q *publishQueue) drained() error {
	q.dropStopped()
	for _, b := range q.unfinished(q.next) {
		if !b.held {
			return nil
		}
	}
	q.renumber()
	if q.leaving != nil && !errors.Is(q.leaving, errToLeader) { // the reason decides which broker is next
		return &restart{q.leaving}
	}
	return &restart{errNewProducer}
}

var errNewProducer = errors.New("a batch failed permanently, so a new producer ID is required")

// drainedByLoss goes on under a new producer id after the stream was lost in the middle of draining. What was in front
// of the broken number may have been stored, what was behind it cannot. The lock is held.
func (q *publishQueue) drainedByLoss(cause error) {
	for _, b := range q.unfinished(q.next) {
		if !b.held && b.sequence < q.broken {
			q.finish(b, unknownOutcome(cause))
		}
	}
	q.renumber()
}

// newEpoch fails everything that was sent, as it may be stored or not, and takes a new producer id. The lock is held.
func (q *publishQueue) newEpoch(err error) error {
	for _, b := range q.unfinished(len(q.batches)) {
		if b.sent > 0 {
			q.finish(b, err)
		}
	}
	q.renumber()
	return &restart{err}
}

// renumber takes a new producer id for everything that is left: with the next stream, so this one must be given up.
// The lock is held.
func (q *publishQueue) renumber() {
	q.hasProducer, q.draining, q.full = false, false, nil
	for _, b := range q.batches {
		if b != nil {
			b.numbered, b.held, b.sent = false, false, 0
		}
	}
}

// A publisher with StopOnError numbers its batches even if it does not retry. The broker stores no batch behind a
// missing number, so a failure also rejects the batches in flight, and the publisher need not wait between batches.
// The publisher's lock guards everything in this file.

// stop records the first failure of a publish queue. The queue's goroutine then calls dropStopped.
func (q *publishQueue) stop(cause error) {
	if !q.p.cfg.StopOnError || q.stopped != nil {
		return
	}
	// The cause is text only, because its retry class and outcome do not apply to later records.
	q.stopped = fmt.Errorf("%w: %s", ErrPublisherStopped, cause.Error())
	if q.p.stopped == nil {
		q.p.stopped = q.stopped
	}
	q.rouse()
}

// dropStopped fails the batches of a stopped queue that are known not to be stored. The others await their responses.
func (q *publishQueue) dropStopped() {
	if q.stopped == nil {
		return
	}
	for _, b := range q.unfinished(len(q.batches)) {
		if b.sent == 0 || b.held {
			q.finish(b, q.stopped)
		}
	}
}

// settleNumbered handles a failure response to an idempotent batch that is not retried. As for a plain publisher, a batch
// that only went to the wrong broker is sent again. That happens under a new producer ID, after all responses have
// arrived, so the number of batches in flight is not limited by the broker's deduplication window.
func (q *publishQueue) settleNumbered(b *batch, a answer) error {
	var failure error
	if a.refused != nil {
		failure = q.refusalFailure(a.refused)
	} else if q.leave(a.failed); !q.isReturned(a.failed) {
		failure = a.failed
	}
	if failure != nil {
		q.finish(b, failure)
	} else {
		q.drainFrom(b)
		b.held = true
	}
	if !q.draining {
		return nil
	}
	return q.drained()
}

// refusalFailure returns nil if the rejected batch is not stored and can be sent under a new producer ID.
func (q *publishQueue) refusalFailure(m *wire.PublishRefused) error {
	switch kind := m.Reason.Kind; {
	case kind == wire.RefusedGap, kind == wire.RefusedUnknown:
		return nil
	case kind == wire.RefusedNotLeader && m.Reason.Addr != "" && (q.draining || q.hops < maxHops):
		if !q.draining {
			q.hops++
		}
		q.addr, q.leaving = m.Reason.Addr, &redirect{m.Reason.Addr}
		return nil
	}
	return refusedErrorOf(m)
}
