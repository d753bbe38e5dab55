package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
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

func isDraining(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == wire.CodeDraining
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
