package client

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"felix.dev/felix/client/internal/backoff"
)

// run is the publish queue's goroutine: it gets a stream whenever there is something to send, and serves it.
func (q *publishQueue) run() {
	ctx := q.p.life
	defer q.settleRest()
	r := backoff.New()
	for q.awaitWork(ctx) {
		if q.backOff(ctx, r) != nil {
			return
		}
		st, err := q.connect(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			q.connectFailed(err)
			continue
		}
		q.serve(ctx, st)
		q.streamOver(st)
	}
}

// settleRest settles what is left when the publisher is given up.
func (q *publishQueue) settleRest() {
	q.p.mu.Lock()
	defer q.p.mu.Unlock()
	q.finishAll(ErrClosed)
}

// awaitWork waits until there is a batch. It returns false if there will be none.
func (q *publishQueue) awaitWork(ctx context.Context) bool {
	for {
		q.p.mu.Lock()
		q.dropStopped()
		work, over := len(q.batches) > 0, q.p.closed
		q.parked = !work && !over
		q.p.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return false
		case work:
			return true
		case over:
			return false
		}
		select {
		case <-q.wake:
		case <-ctx.Done():
		}
	}
}

// backOff waits after failures.
func (q *publishQueue) backOff(ctx context.Context, r *backoff.Backoff) error {
	q.p.mu.Lock()
	failures, pause := q.failures, q.pause
	q.pause = 0
	q.p.mu.Unlock()
	if failures == 0 {
		r.Reset()
		return nil
	}
	return r.Wait(ctx, pause)
}

// connectFailed decides about what is waiting. Without sending again there is no use in keeping it: the caller is
// told within one round over the brokers. Otherwise it waits for the next round, up to its time.
func (q *publishQueue) connectFailed(err error) {
	q.p.mu.Lock()
	defer q.p.mu.Unlock()
	q.failures++
	q.trouble, q.pause = err, askedWait(err)
	if q.p.cfg.resends() && retryable(err) {
		return
	}
	q.finishAll(err)
}

// serve writes and reads until the stream is over.
func (q *publishQueue) serve(ctx context.Context, st *publishStream) {
	q.p.mu.Lock()
	q.stream, q.next, q.inflight, q.late, q.leaving = st, 0, 0, 0, nil
	q.pin, q.loneAt, q.declined = pinner{supported: st.canPin}, time.Time{}, outgoing{}
	q.p.mu.Unlock()
	if q.lacksProducer() { // since the stream was opened: nothing could be sent on it
		st.fail(&restart{errNewProducer})
	}
	stop := context.AfterFunc(ctx, func() { st.fail(ErrClosed) })
	defer stop()
	var reading sync.WaitGroup
	reading.Go(func() { st.fail(q.readAnswers(st)) })
	if err := q.write(st); err != nil {
		// A broker that stops reading may have said why: the reader is left a moment to find out.
		st.s.CancelWrite(0)
		_ = st.s.SetReadDeadline(time.Now().Add(lastWords)) // fails only if the stream is closed
		reading.Wait()
		return
	}
	q.finishStream(st)
	reading.Wait()
}

// lastWords bounds the wait for the reason when a stream cannot be written to any more.
const lastWords = time.Second

// write is the writer's loop. It returns nil when the publisher is closed and everything is answered.
func (q *publishQueue) write(st *publishStream) error {
	p := q.p
	var buf []byte
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		p.mu.Lock()
		q.dropStopped()
		now := time.Now()
		out := q.declined
		if q.declined = (outgoing{}); len(out.frames) == 0 {
			out = q.takeOutgoing(buf[:0], now)
		}
		if len(out.frames) > 0 {
			q.writing = now
			p.mu.Unlock()
			_, err := st.s.Write(out.frames)
			if buf = out.frames; cap(buf) > 4*maxWrite {
				buf = nil
			}
			p.mu.Lock()
			q.parked, q.writing = false, time.Time{}
			if err == nil {
				q.wrote(out)
			}
			p.mu.Unlock()
			if err != nil {
				return err
			}
			continue
		}
		if p.closed && len(q.batches) == 0 {
			p.mu.Unlock()
			return nil
		}
		if why := q.leaving; why != nil && q.inflight == 0 {
			p.mu.Unlock()
			st.fail(&restart{why})
			return st.err
		}
		wait := q.wait(now)
		q.parked = true
		p.mu.Unlock()
		linger := timer.C
		if wait < 0 {
			linger = nil
		} else {
			timer.Reset(wait)
		}
		select {
		case <-q.wake:
			// Those who are about to publish in the same moment get into the same batch.
			runtime.Gosched()
		case <-linger:
		case <-st.dead:
			return st.err
		}
	}
}

// streamOver decides about what was sent and has no answer.
func (q *publishQueue) streamOver(st *publishStream) {
	p := q.p
	if left := q.settleStream(st.addr, st.err); left > 0 && p.life.Err() == nil {
		p.client.log.Warn("lost a publish stream", "broker", st.addr, "stream", p.stream.String(),
			"batches", left, "error", st.err)
	}
}

// settleStream returns how many batches were not answered when the stream ended.
func (q *publishQueue) settleStream(addr string, why error) int {
	p := q.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if errors.Is(why, errToLeader) { // nothing was in flight
		q.stream, q.addr, q.next = nil, q.leader, 0
		return 0
	}
	q.stream, q.trouble = nil, why
	p.leaders.interval = firstProbe
	switch {
	case isDraining(why):
		p.client.pool.MarkDraining(addr)
		q.addr = "" // whoever is connected
	case movesOver(why):
		q.addr = p.client.pool.FailOver(addr)
	case !isA[*redirect](why):
		q.addr = "" // whichever broker is there
	}
	waiting := len(q.unfinished(len(q.batches)))
	if waiting > 0 && !isA[*redirect](why) {
		q.failures++
	}
	if q.draining {
		q.drainedByLoss(why)
	}
	q.settleReturned()
	if ended := credentialsEnded(why); ended != nil {
		q.settleUnread(*ended)
	}
	if !p.cfg.resends() {
		for _, b := range q.unfinished(q.next) {
			if b.sent > 0 {
				q.finish(b, unknownOutcome(why))
			}
		}
	}
	q.next, q.inflight = 0, 0
	return waiting
}
