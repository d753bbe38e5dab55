package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

const (
	// requestTimeout limits a shard request, not counting the wait of a long poll.
	requestTimeout = 8 * time.Second
	// requestBytes limits the shard requests in flight. A tenant can use half of it and a connection a quarter. Large
	// responses that clients have not read yet have a second budget of the same size.
	requestBytes = 256 << 20
	// requestOverhead accounts for a request's goroutine or its small response.
	requestOverhead = 8 << 10
)

// requestBudgets limits the memory of one connection's, tenant's or broker's shard requests.
type requestBudgets struct{ requests, responses *budget }

func newRequestBudgets(limit int64) requestBudgets {
	return requestBudgets{requests: &budget{limit: limit, once: true}, responses: newBudget(limit)}
}

// call is one shard request, from its authorization to its response.
type call struct {
	srv *Server
	// stream, shard and index are the target. They are set before a handler runs.
	stream *stream.Stream
	shard  *stream.Shard
	index  uint32
	// offer, subject and connection describe the original client, even if the request was forwarded. connection is
	// higher for a newer connection.
	offer      wire.Offer
	subject    string
	connection uint64

	session *session // only its fields that are constant after authentication may be used
	handler *shardHandler[wire.ShardRequest]
	request wire.ShardRequest
	target  wire.Target
	id      uint64 // 0 unless the stream is multiplexed
	proxy   bool
	hops    uint8
	budgets [3]requestBudgets
	cost    int64
}

// serveShardRequest serves a request of a stream that is not multiplexed, where responses must keep their order.
func (s *session) serveShardRequest(h *shardHandler[wire.ShardRequest], m wire.ShardRequest) {
	if c := s.begin(h, m, &multiplex.Frame{}, nil); c != nil {
		c.run(s.responseContext())
	}
}

// responseContext returns a context that ends when the client stops reading the stream.
func (s *session) responseContext() context.Context {
	if out, ok := s.out.out.(interface{ Context() context.Context }); ok {
		return out.Context()
	}
	return s.conn.ctx
}

func (s *session) newCall(h *shardHandler[wire.ShardRequest], m wire.ShardRequest) *call {
	return &call{
		srv: s.srv, offer: s.offer, subject: s.principal.Subject, connection: s.conn.order,
		session: s, handler: h, request: m, target: m.Target(),
		budgets: [...]requestBudgets{s.conn.requests, s.home.requests, s.srv.requests},
		cost:    int64(s.messageBytes) + requestOverhead + h.responseBytes,
	}
}

// begin admits a request on the read loop. It returns nil if it has responded; otherwise the caller must run the call.
// x is nil unless the stream is multiplexed.
func (s *session) begin(h *shardHandler[wire.ShardRequest], m wire.ShardRequest, f *multiplex.Frame, x *multiplexer) *call {
	c := s.newCall(h, m)
	c.id, c.proxy = f.ID, f.Proxy
	if f.Origin != nil {
		c.setOrigin(f.Origin)
	}
	err := s.checkCall(c)
	if err == nil && (x == nil || !x.locateInBatch(c)) {
		if response := c.tryInline(); response != nil {
			c.respondVia(func(send func()) {
				s.waitBudget.announce()
				send()
			}, response)
			return nil
		}
	}
	if err == nil {
		err = c.acquire(&s.waitBudget)
	}
	if err != nil {
		c.respond(c.failure(err))
		return nil
	}
	return c
}

func (c *call) setOrigin(o *wire.Origin) {
	c.offer = wire.Offer{Negotiated: true, Flags: o.Flags, Features: o.Features, FeaturesHi: o.FeaturesHi}
	c.connection, c.hops = o.Connection, o.Hops
	if c.session.conn.peer != nil {
		c.subject = o.Subject
		return
	}
	c.subject = delegatedSubject(c.subject, o.Subject)
}

// delegatedSubject names a relay's client. Any client can claim to be a relay, so the result starts with the
// authenticated subject, and the claim cannot make it too long to be recorded as a publisher.
func delegatedSubject(authenticated, claimed string) string {
	prefix := authenticated + " for "
	if len(prefix)+len(claimed) <= wire.MaxPublisher {
		return prefix + claimed
	}
	hashed := fmt.Sprintf("%s%.8x", prefix, sha256.Sum256([]byte(claimed)))
	if len(authenticated) > wire.MaxPublisher {
		return hashed
	}
	return hashed[:min(len(hashed), wire.MaxPublisher)]
}

func (s *session) checkCall(c *call) error {
	h := c.handler
	if s.srv.draining.Load() {
		return draining()
	}
	if _, refusal := s.authorize(h.action, c.target); refusal != nil {
		return refusal
	}
	if h.validate != nil {
		if err := h.validate(c.request); err != nil {
			return err
		}
	}
	if s.tenant.limit.PublishBytesPerSecond != 0 && (h.action == auth.StreamPublish || h.action == auth.CacheWrite) {
		if refusal := s.throttle(int(s.messageBytes)); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (c *call) acquire(wait *waitBudget) error {
	for i, b := range c.budgets {
		if !b.requests.acquire(c.cost, wait) {
			c.release(i)
			return refuseAfter(wire.CodeOverloaded, "request_queue_full", c.srv.cfg.OverloadRetry, "too many requests are in flight")
		}
	}
	return nil
}

// release returns the call's share of the first n budgets.
func (c *call) release(n int) {
	for _, b := range c.budgets[:n] {
		b.requests.release(c.cost)
	}
}

// run routes an admitted call and responds to it.
func (c *call) run(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+min(max(c.target.Wait, 0), wire.MaxWait))
	defer cancel()
	if c.target.Wait > 0 {
		defer context.AfterFunc(c.srv.polls, cancel)()
	}
	c.respond(c.settle(c.route(ctx)))
}

// settle returns the response for an outcome. It releases the budgets before the response is sent, so that a client that
// does not read cannot delay a shutdown.
func (c *call) settle(response wire.Message, err error) wire.Message {
	if err != nil {
		response = c.failure(err)
	}
	c.release(len(c.budgets))
	return response
}

// failure returns the response for an error.
func (c *call) failure(err error) wire.Message {
	if cursor := cursorError(err, c.shard, c.offer); cursor != nil {
		return cursor
	}
	return errorMessage(classify(err, c.target.Repeatable), c.session.codes())
}

// classify gives an error the retry class that is safe for its request.
func classify(err error, repeatable bool) *stream.Error {
	e := stream.Error{Code: wire.CodeInternal, Retry: wire.RetryOutcomeUnknown, Message: "internal error", Err: err}
	if own, ok := errors.AsType[*stream.Error](err); ok {
		e = *own
	} else if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		e.Code, e.Message = wire.CodeUnacknowledged, "the request did not complete in time"
	}
	if repeatable && e.Retry == wire.RetryOutcomeUnknown {
		e.Retry = wire.RetryNow
		if e.Code != wire.CodeInternal && e.Code != wire.CodeStorage {
			e.Code, e.Reason = wire.CodeShardUnavailable, stream.ReasonNotReady
		}
	}
	return &e
}
