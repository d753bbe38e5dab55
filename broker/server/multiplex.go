package server

import (
	"context"
	"sync"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

const (
	// maxMultiplexed limits the multiplexed streams of a connection. A client needs one, and another while replacing it.
	maxMultiplexed = 4
	// maxIdleWorkers limits the goroutines that all multiplexed streams retain to avoid growing a new stack per request.
	maxIdleWorkers = 1024
)

var _ = handleSession(0, wire.FeatureHiMultiplex, (*session).multiplex)

// multiplexer runs the concurrent requests of one stream.
type multiplexer struct {
	s       *session
	decoder multiplex.Decoder // owned by the read loop
	idle    chan func()       // received from by idle workers
	workers sync.WaitGroup
	batches [][]*call // admitted but not started; owned by the read loop

	mu    sync.Mutex
	polls map[uint64]context.CancelFunc // long polls in flight, by ID
}

// multiplex takes over the stream's read loop. It responds to every request that it has started before it returns, so
// a client that receives a final error knows that its remaining requests had no effect.
func (s *session) multiplex(*wire.Multiplex) error {
	defer s.conn.multiplexed.Add(-1)
	if s.conn.multiplexed.Add(1) > maxMultiplexed {
		return &fatalError{refuseAfter(wire.CodeOverloaded, "request_streams", s.srv.cfg.OverloadRetry,
			"the connection has too many multiplexed streams")}
	}
	x := &multiplexer{s: s, idle: make(chan func()), polls: make(map[uint64]context.CancelFunc)}
	defer x.workers.Wait()
	defer close(x.idle)
	polls, endPolls := context.WithCancel(s.responseContext())
	defer endPolls()
	defer x.startBatches()
	s.waitBudget.beforeWait = x.startBatches
	for {
		if !s.frames.HasFrame() {
			x.startBatches()
		}
		h, err := s.frames.Next()
		if err != nil {
			return s.headerError(h, err)
		}
		if len(x.batches) == 0 { // otherwise the frame is already buffered, and waiting would delay the batches
			s.out.await()
		}
		if err := x.read(polls, h); err != nil {
			return err
		}
	}
}

func (x *multiplexer) read(polls context.Context, h wire.Header) error {
	s := x.s
	var f multiplex.Frame
	var malformed error
	if h.Flags != 0 {
		return fatal(wire.CodeInvalidRequest, "a multiplexed stream carries only frames without flags")
	}
	if err := s.readRequest(h, func(payload []byte) { f, malformed = x.decoder.Request(payload) }); err != nil {
		return err
	}
	if f.ID == 0 {
		return fatal(wire.CodeInvalidRequest, "%v", malformed)
	}
	if err := s.checkCredentials(); err != nil {
		return err
	}
	m, isRequest := f.Message.(wire.ShardRequest)
	switch {
	case malformed != nil:
		x.reject(f.ID, errorMessage(refuse(wire.CodeInvalidRequest, "%v", malformed), s.codes()))
	case f.Message == nil:
		x.endPoll(f.ID)
	case !isRequest || handlers.shard[m.MessageType()] == nil:
		x.reject(f.ID, wire.UnsupportedFor(f.Message))
	default:
		if c := s.begin(handlers.shard[m.MessageType()], m, &f, x); c != nil {
			x.start(polls, c)
		}
	}
	return nil
}

func (x *multiplexer) reject(id uint64, response wire.Message) {
	(&call{session: x.s, id: id}).respond(response)
}

func (x *multiplexer) start(polls context.Context, c *call) {
	if c.target.Wait > 0 {
		ctx, cancel := context.WithCancel(polls)
		x.mu.Lock()
		x.polls[c.id] = cancel
		x.mu.Unlock()
		x.workers.Go(func() {
			defer cancel()
			c.run(ctx)
			x.endPoll(c.id)
		})
		return
	}
	if c.handler.serveAll != nil && c.shard != nil {
		x.addToBatch(c)
		return
	}
	x.dispatch(func() { c.run(x.s.conn.ctx) })
}

// dispatch runs job on an idle worker, or on a new one.
func (x *multiplexer) dispatch(job func()) {
	select {
	case x.idle <- job:
	default:
		x.workers.Go(func() { x.work(job) })
	}
}

func (x *multiplexer) work(job func()) {
	idle := &x.s.srv.idleWorkers
	for job != nil {
		job()
		job = nil
		if idle.Add(1) <= maxIdleWorkers {
			job = <-x.idle
		}
		idle.Add(-1)
	}
}

func (x *multiplexer) endPoll(id uint64) {
	x.mu.Lock()
	cancel := x.polls[id]
	delete(x.polls, id)
	x.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}
