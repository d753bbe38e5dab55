package client

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

// publishStream is the QUIC stream of a publish queue.
type publishStream struct {
	*control
	addr string // of the broker
	once sync.Once
	dead chan struct{} // closed by fail
	err  error         // why; set before dead is closed
	// finishing says that the sending side was finished: the end of the other side is no loss then, and what is still
	// on its way must not be taken back.
	finishing atomic.Bool
	// canPin reports whether the broker accepts pin_shards.
	canPin bool
	// canNameShard reports whether the broker accepts an explicit shard.
	canNameShard bool
	// hasMetadata reports whether the broker accepts keys and headers of records.
	hasMetadata bool
	// direct reports whether the publisher may leave this broker for the leaders.
	direct bool
}

func newPublishStream(cn *conn, st *control) *publishStream {
	return &publishStream{
		control: st, addr: cn.Addr, dead: make(chan struct{}), canPin: cn.featuresHi.Has(wire.FeatureHiResharding),
		canNameShard: cn.featuresHi.Has(wire.FeatureHiExplicitShard),
		hasMetadata:  cn.featuresHi.Has(wire.FeatureHiRecordMetadata),
		direct:       cn.allowsDirectPublish(),
	}
}

// allowsDirectPublish requires a cluster that accepts pin_shards. Without pinning, batches from different queues could
// reach one shard out of order after shards are added.
func (cn *conn) allowsDirectPublish() bool {
	return !cn.client.cfg.NoDirectPublish && cn.flags.Has(wire.FlagAckOwner) && cn.featuresHi.Has(wire.FeatureHiResharding)
}

// fail gives the stream up. The first reason counts.
func (st *publishStream) fail(err error) {
	st.once.Do(func() {
		st.err = err
		st.s.CancelRead(0)
		if !st.finishing.Load() {
			st.s.CancelWrite(0)
		}
		close(st.dead)
	})
}

// connect opens a stream and, for an idempotent publish queue, gets its producer id.
func (q *publishQueue) connect(ctx context.Context) (*publishStream, error) {
	q.p.mu.Lock()
	addr := q.addr
	q.p.mu.Unlock()
	cn, st, err := q.openStream(ctx, addr)
	// Nothing has been sent yet, so even a publisher that never resends may try another broker.
	lost := cn != nil && !cn.Alive() && !q.p.client.pool.OnlyBroker(cn.Addr)
	if isDraining(err) || err != nil && (addr != "" || lost) && ctx.Err() == nil {
		cn, st, err = q.openStream(ctx, "")
	}
	if err != nil {
		q.use("") // ask any broker the next time
		return nil, err
	}
	if q.lacksProducer() {
		if err := q.initProducer(ctx, cn, st); err != nil {
			st.drop()
			if credentialsEnded(err) != nil { // the spare stream has outlived its token
				return q.connect(ctx)
			}
			q.use(q.p.client.instead(cn.Addr, err))
			return nil, err
		}
	}
	return newPublishStream(cn, st), nil
}

// lacksProducer says that an idempotent publish queue has no producer id. It may lose the one that it has at any time: a publish that
// takes too long gives it up.
func (q *publishQueue) lacksProducer() bool {
	q.p.mu.Lock()
	defer q.p.mu.Unlock()
	return q.p.cfg.numbers() && !q.hasProducer
}

// use chooses the broker for the next stream.
func (q *publishQueue) use(addr string) {
	q.p.mu.Lock()
	defer q.p.mu.Unlock()
	q.addr = addr
}

// openStream opens a stream at a broker, "" for any.
func (q *publishQueue) openStream(ctx context.Context, addr string) (*conn, *control, error) {
	cn, err := q.p.client.pool.Get(ctx, addr, false)
	if err != nil {
		return nil, nil, err
	}
	if err := q.supported(cn); err != nil {
		return nil, nil, err
	}
	st, err := cn.open(ctx)
	return cn, st, err
}

// supported says whether the broker takes what this publisher sends.
func (q *publishQueue) supported(cn *conn) error {
	cfg := &q.p.cfg
	q.p.mu.Lock()
	keyed := q.p.routing != nil
	q.p.mu.Unlock()
	switch {
	case !cfg.Unacked && !cn.flags.Has(wire.FlagPublishAcked):
		return &UnsupportedError{What: "binary acked publishes"}
	case keyed && !cn.flags.Has(wire.FlagPublishKeyed):
		return &UnsupportedError{What: "binary keyed publishes"}
	case cfg.numbers() && (!cn.flags.Has(wire.FlagPublishIdempotent) || !cn.features.Has(wire.FeatureIdempotentProducer)):
		return &UnsupportedError{What: "idempotent publishes"}
	}
	return nil
}

// finishStream ends the sending side and waits for the broker to end the other one, which tells that it has read
// everything: without answers there is no other way to know.
func (q *publishQueue) finishStream(st *publishStream) {
	st.finishing.Store(true)
	if err := st.s.Close(); err != nil {
		st.fail(err)
		return
	}
	timer := time.NewTimer(finishTimeout)
	defer timer.Stop()
	select {
	case <-st.dead:
	case <-timer.C:
		// Only the reading: to reset the other side now could take back what is still on its way.
		st.s.CancelRead(0)
	}
}

// finishTimeout bounds the wait for a broker to end its side of a finished stream.
const finishTimeout = 2 * time.Second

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

const (
	// directBytes is the largest record that Publish writes itself. Its frame fits one packet.
	directBytes = 1000
	// directGap is the pause after a write that makes the next record a lone one. Closer records are batched.
	directGap = 200 * time.Microsecond
)

// outgoing is the content of one write. The publisher's lock guards everything in this file.
type outgoing struct {
	frames   []byte
	from, to uint64 // the batches have IDs in [from, to)
	lone     bool   // it has a single record
}

// takeOutgoing appends the batches that are due to buf, and counts them as sent.
func (q *publishQueue) takeOutgoing(buf []byte, now time.Time) outgoing {
	out := outgoing{from: q.base + uint64(q.next)}
	out.frames = q.take(buf, now)
	out.to = q.base + uint64(q.next)
	if b := q.find(out.from); b != nil {
		out.lone = out.to == out.from+1 && b.count == 1
	}
	return out
}

// wrote records a successful write, which completes the batches of an unacknowledged publisher.
func (q *publishQueue) wrote(out outgoing) {
	if q.loneAt = (time.Time{}); out.lone {
		q.loneAt = time.Now()
	}
	if !q.p.cfg.Unacked {
		return
	}
	q.failures = 0
	for id := out.from; id < out.to; id++ {
		if b := q.find(id); b != nil {
			q.finish(b, nil)
		}
	}
}

// writeDirect sends a new batch on the caller's goroutine, without blocking, and reports whether it did. It does so only for
// a publisher that sends one record at a time, where waking the writer would be a large part of the latency.
func (q *publishQueue) writeDirect(b *batch) bool {
	if q.loneAt.IsZero() || len(q.batches) > 1 || q.stream == nil || !q.parked || !q.writing.IsZero() ||
		len(q.declined.frames) > 0 || b.size > directBytes || b.created.Sub(q.loneAt) < directGap {
		return false
	}
	out := q.takeOutgoing(nil, b.created)
	if len(out.frames) == 0 {
		return false
	}
	if q.stream.s.TryWriteAll(out.frames) != nil {
		q.declined = out
		return false
	}
	q.wrote(out)
	return true
}
