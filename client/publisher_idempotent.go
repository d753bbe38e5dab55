package client

import (
	"context"
	"errors"
	"fmt"
	"math"

	"felix.dev/felix/broker/wire"
)

// An idempotent publish queue gives each batch a sequence number. The invariant is that a producer ID and sequence
// number never identify two different batches. After a transient error, the queue abandons the transport stream and
// resends all unacknowledged batches on a new one, in order and with the same numbers. The broker acknowledges
// duplicates without storing them again.
//
// A batch that fails permanently leaves a missing sequence number, which would block all later batches. The queue then
// requests a new producer ID and restarts at 0. The later batches that were sent under the old ID can never be stored,
// because the missing number precedes them.

// redirectCause is the error that ends a transport stream so that the queue connects to another broker.
type redirectCause struct{ addr string }

func (e *redirectCause) Error() string { return "the shard is led by broker " + e.addr }

// restartCause is the error that ends a transport stream so that the queue resends after a backoff.
type restartCause struct{ cause error }

func (e *restartCause) Error() string { return e.cause.Error() }
func (e *restartCause) Unwrap() error { return e.cause }

// initProducer requests a producer ID on a new transport stream.
func (q *publishQueue) initProducer(ctx context.Context, cn *conn, st *controlStream) error {
	ctx, cancel := cn.requestContext(ctx)
	defer cancel()
	stop := st.interruptWith(ctx)
	id, err := st.requestProducerID()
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

// requestProducerID sends producer_init and returns the new producer ID. It uses a request ID that no batch uses.
func (st *controlStream) requestProducerID() (uint64, error) {
	if _, err := st.stream.Write(wire.AppendMessage(nil, &wire.ProducerInit{RequestID: math.MaxInt64})); err != nil {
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
	return 0, unexpectedResponse("producer_init", m)
}

func (q *publishQueue) handleIdempotentFailure(b *batch, a publishResponse) error {
	switch {
	case a.refused != nil:
		return q.handleRefusal(b, a.refused)
	case a.failure.permanent() && b.sendCount > 1:
		// An earlier attempt to send this batch, or any later batch, may have been stored or may still be in flight.
		return q.abandonProducer(unknownOutcome(a.failure))
	case a.failure.permanent():
		// Neither this batch nor a later batch can be stored under this producer ID. Wait for the responses to the
		// later batches before renumbering them, because they are likely to fail with the same error.
		q.drainFrom(b)
		if a.failure.Reason == ReasonStreamFull {
			q.streamFullErr = a.failure
		}
		q.finish(b, a.failure)
		return q.finishDrain()
	case q.draining && (a.failure.Retry == wire.RetryOutcomeUnknown || b.sendCount > 1):
		return q.abandonProducer(unknownOutcome(a.failure))
	case q.draining:
		b.awaitsResend = true
		return q.finishDrain()
	}
	// The batch may or may not be stored. The broker deduplicates the resend by its sequence number.
	q.retryAfter = max(q.retryAfter, a.failure.RetryAfter)
	return &restartCause{a.failure}
}

// handleRefusal handles a publish_refused response. The caller holds q.p.mu.
func (q *publishQueue) handleRefusal(b *batch, m *wire.PublishRefused) error {
	refused := refusedErrorOf(m)
	if q.streamFullErr != nil && b.sequence > q.missingSequence && (m.Reason.Kind == wire.RefusedGap || m.Reason.Kind == wire.RefusedUnknown) {
		q.finish(b, q.streamFullErr) // an earlier batch was rejected because the stream is full
		return q.finishDrain()
	}
	switch m.Reason.Kind {
	case wire.RefusedNotLeader:
		if m.Reason.Addr == "" || q.redirects >= maxRedirects {
			q.addr, q.redirects = "", 0
			return &restartCause{refused}
		}
		q.redirects++
		q.addr = m.Reason.Addr
		return &redirectCause{m.Reason.Addr}
	case wire.RefusedGap:
		if q.draining {
			b.awaitsResend = true
			return q.finishDrain()
		}
		// The broker expects an earlier batch that is still queued. The restart sends that batch first.
		if front := q.batches[0]; front.sequenced && front.sequence <= m.Reason.Expected && m.Reason.Expected < b.sequence {
			return &restartCause{refused}
		}
	case wire.RefusedUnknown:
		if b.keyed && !q.pin.supported {
			q.p.lookUpRouting(0) // refresh the shard count, because the key may now map to a new shard
		}
		if !q.noResendsInFlight() {
			break
		}
		// Neither this batch nor a later one was stored.
		if b == q.batches[0] {
			q.resetProducer()
			return &restartCause{refused}
		}
		// An earlier batch may have been stored, and resending it under a new producer ID would duplicate it. Wait for
		// that batch's response.
		q.drainFrom(b)
		b.awaitsResend = true
		return q.finishDrain()
	case wire.RefusedExpired, wire.RefusedReused, wire.RefusedOffsetMismatch:
	}
	// It is no longer possible to determine which of the sent batches were stored.
	return q.abandonProducer(refused)
}

// drainFrom stops sending under this producer ID, because b's sequence number will never be stored. The caller holds
// q.p.mu.
func (q *publishQueue) drainFrom(b *batch) {
	if !q.draining || b.sequence < q.missingSequence {
		q.missingSequence = b.sequence
	}
	q.draining = true
}

// noResendsInFlight reports whether no unfinished batch on this transport stream is a resend. The caller holds q.p.mu.
func (q *publishQueue) noResendsInFlight() bool {
	for _, b := range q.unfinished(q.next) {
		if b.sendCount > 1 {
			return false
		}
	}
	return true
}

// finishDrain discards the producer ID once every batch sent under it has a response, and returns a *restartCause. It
// returns nil while responses are outstanding. The caller holds q.p.mu.
func (q *publishQueue) finishDrain() error {
	q.failStoppedBatches()
	for _, b := range q.sent() {
		if !b.awaitsResend {
			return nil
		}
	}
	q.resetProducer()
	// Return leaveReason, because resolveInflight uses it to select the next broker.
	if q.leaveReason != nil && !errors.Is(q.leaveReason, errSwitchToLeader) {
		return &restartCause{q.leaveReason}
	}
	return &restartCause{errNewProducer}
}

var errNewProducer = errors.New("a batch failed permanently, so a new producer ID is required")

// abortDrain discards the producer ID after the transport stream was lost while q.draining was set. Batches before
// missingSequence may have been stored, so they fail. Later batches cannot have been stored. The caller holds q.p.mu.
func (q *publishQueue) abortDrain(cause error) {
	for _, b := range q.sent() {
		if !b.awaitsResend && b.sequence < q.missingSequence {
			q.finish(b, unknownOutcome(cause))
		}
	}
	q.resetProducer()
}

// abandonProducer fails all sent batches and discards the producer ID. err is the error for those whose outcome is
// unknown. The caller holds q.p.mu.
func (q *publishQueue) abandonProducer(err error) error {
	for _, b := range q.unfinished(len(q.batches)) {
		if b.sendCount > 0 {
			q.finish(b, b.outcome(err))
		}
	}
	q.resetProducer()
	return &restartCause{err}
}

// resetProducer discards the producer ID and marks all batches as unsent. The caller must abandon the transport stream,
// because only a new transport stream requests an ID. The caller holds q.p.mu.
func (q *publishQueue) resetProducer() {
	q.hasProducer, q.draining, q.skippedSequence, q.streamFullErr = false, false, false, nil
	for _, b := range q.batches {
		if b != nil {
			b.sequenced, b.awaitsResend, b.sendCount = false, false, 0
		}
	}
}

// A publisher with StopOnError uses sequence numbers even if it does not retry. The broker stores no batch that follows
// a missing number, so when one batch fails, the later batches in flight are rejected too. The publisher can therefore
// pipeline batches. The functions below require q.p.mu.

// stop records a queue's first failure if StopOnError is set. It wakes the queue's goroutine to fail the later batches.
func (q *publishQueue) stop(cause error) {
	if !q.p.cfg.StopOnError || q.stopErr != nil {
		return
	}
	// Do not wrap the cause, because its retry class and outcome do not apply to later records.
	q.stopErr = fmt.Errorf("%w: %s", ErrPublisherStopped, cause.Error())
	if q.p.stopErr == nil {
		q.p.stopErr = q.stopErr
	}
	q.wakeWriter()
}

// failStoppedBatches fails the batches of a stopped queue that are known not to be stored. The others await their responses.
func (q *publishQueue) failStoppedBatches() {
	if q.stopErr == nil {
		return
	}
	for _, b := range q.unfinished(len(q.batches)) {
		if b.sendCount == 0 || b.awaitsResend {
			q.finish(b, q.stopErr)
		}
	}
}

// handleStopOnErrorFailure handles a failure response if the publisher has StopOnError but is not idempotent. A batch
// that was rejected only because it reached the wrong broker is resent. The resend uses a new producer ID and waits for
// all outstanding responses. It therefore needs no deduplication, and the broker's deduplication window does not limit
// the batches in flight.
func (q *publishQueue) handleStopOnErrorFailure(b *batch, a publishResponse) error {
	var failure error
	if a.refused != nil {
		failure = q.resolveRejection(a.refused)
	} else if q.failOverAfter(a.failure); !q.needsOtherBroker(b, a.failure) {
		failure = a.failure
	}
	if failure != nil {
		q.finish(b, failure)
	} else {
		q.drainFrom(b)
		b.awaitsResend = true
	}
	if !q.draining {
		return nil
	}
	return q.finishDrain()
}

// resolveRejection returns the error for a refused batch, or nil if the batch can be resent under a new producer ID.
func (q *publishQueue) resolveRejection(m *wire.PublishRefused) error {
	switch kind := m.Reason.Kind; {
	case kind == wire.RefusedGap, kind == wire.RefusedUnknown:
		return nil
	case kind == wire.RefusedNotLeader && m.Reason.Addr != "" && (q.draining || q.redirects < maxRedirects):
		if !q.draining {
			q.redirects++
		}
		q.addr, q.leaveReason = m.Reason.Addr, &redirectCause{m.Reason.Addr}
		return nil
	}
	return refusedErrorOf(m)
}
