package server

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// leaderWait is how long a request is held while its shard has no leader. It covers an election, because some
	// published clients do not retry.
	leaderWait = 5 * time.Second
	// multiplexLeaderWait is shorter, because those clients retry at another broker, and this one may be partitioned.
	multiplexLeaderWait = time.Second
	// A held request checks for a leader at intervals that double between these limits.
	firstLeaderCheck = 2 * time.Millisecond
	lastLeaderCheck  = 50 * time.Millisecond
)

// hold limits the total time that one request waits for a leader.
type hold struct{ left, interval time.Duration }

// wait pauses before the next check and reports whether there should be one.
func (h *hold) wait(ctx context.Context) bool {
	if h.left <= 0 {
		return false
	}
	h.interval = min(max(2*h.interval, firstLeaderCheck), lastLeaderCheck)
	h.left -= h.interval
	select {
	case <-time.After(h.interval):
		return true
	case <-ctx.Done():
		return false
	}
}

// lookup returns the stream or cache of a target.
func (s *Server) lookup(t wire.Target) (*stream.Stream, error) {
	name := stream.Name{Tenant: t.Tenant, Namespace: t.Namespace, Stream: t.Name}
	if !t.Cache {
		return s.cfg.Directory.Stream(name)
	}
	if caches := s.cacheDirectory(); caches != nil {
		return caches.Cache(name)
	}
	return nil, refuse(wire.CodeNotFound, "cache %s not found", name)
}

// locate finds the call's shard. It returns the leader if that is not this broker.
func (c *call) locate() (leader *stream.Elsewhere, err error) {
	if c.stream, err = c.srv.lookup(c.target); err != nil {
		return nil, asRefusal(err)
	}
	if c.handler.needsLog && c.stream.Durability == stream.Memory {
		e := refuse(wire.CodeInvalidRequest, "%s requires a stream with a log, but %s is a Memory stream", c.request.MessageType(), c.stream.Name)
		e.Reason = wire.ReasonNotDurable
		return nil, e
	}
	c.index = c.target.ShardOf(uint32(len(c.stream.Places())), c.stream.Routing)
	place, ok := c.stream.Place(c.index)
	if !ok {
		return nil, noSuchShard(c.index, c.stream)
	}
	c.shard, leader = place.Here()
	return leader, nil
}

func noSuchShard(i uint32, st *stream.Stream) *stream.Error {
	return refuse(wire.CodeInvalidRequest, "there is no shard %d: the stream has %d", i, len(st.Places()))
}

func (s *Server) isRelay() bool { return s.cfg.RelayID != "" && s.cfg.Forward != nil }

// tryInline returns the response if it is available without blocking, or nil. It sets c.shard if the call can join a batch.
func (c *call) tryInline() wire.Message {
	if c.handler.inline == nil && c.handler.serveAll == nil || c.srv.isRelay() {
		return nil
	}
	if leader, err := c.locate(); err == nil && leader == nil && c.handler.inline != nil {
		return c.handler.inline(c, c.request)
	}
	return nil
}

// route serves, redirects or forwards the call, and holds it while its shard has no leader.
func (c *call) route(ctx context.Context) (wire.Message, error) {
	if c.srv.isRelay() {
		return c.forward(ctx)
	}
	h := hold{left: leaderWait}
	if c.id != 0 {
		h.left = multiplexLeaderWait
	}
	for {
		response, err := c.attempt(ctx)
		if err == nil || !awaitsLeader(classify(err, c.target.Repeatable)) {
			return response, err
		}
		if c.srv.draining.Load() {
			return nil, draining()
		}
		if !h.wait(ctx) {
			if errors.Is(err, stream.ErrNotLeader) {
				err = noLeader(stream.ReasonNotReady)
			}
			return nil, err
		}
	}
}

// awaitsLeader reports whether a failed attempt can be repeated once the shard is served.
func awaitsLeader(e *stream.Error) bool {
	return errors.Is(e, stream.ErrNotLeader) || e.Code == wire.CodeShardUnavailable && e.Retry == wire.RetryNow
}

func (c *call) attempt(ctx context.Context) (wire.Message, error) {
	leader, err := c.locate()
	s := c.session
	switch {
	case err != nil:
		return nil, err
	case leader == nil:
		return c.handler.serve(ctx, c, c.request)
	case leader.Lost:
		return nil, stream.LostShardError()
	case leader.Addr == "":
		return nil, noLeader(reasonOf(leader))
	case c.forwards():
		return c.forward(ctx)
	case c.id != 0:
		return &wire.ShardRedirect{
			Addr: s.addrOf(leader.NodeID, leader.Addr), Shards: uint32(len(c.stream.Places())), Routing: c.stream.Routing,
		}, nil
	}
	return s.redirect(leader), nil
}

// forwards reports whether the client cannot follow a redirect. Other brokers always can, which rules out loops.
func (c *call) forwards() bool {
	s := c.session
	switch {
	case c.srv.cfg.Forward == nil || s.conn.peer != nil:
		return false
	case c.id != 0:
		return c.proxy
	}
	return c.target.Cache || s.alwaysProxied() || !s.offer.Features.Has(wire.FeatureRedirect)
}

func (c *call) forward(ctx context.Context) (wire.Message, error) {
	if c.hops > maxVia {
		return nil, refuseAfter(wire.CodeShardUnavailable, "relay_loop", loopRetry, "relay chain has a loop or is too long")
	}
	return c.srv.cfg.Forward(ctx, c.request, &wire.Origin{
		Subject: c.subject, Connection: c.connection, Hops: c.hops + 1,
		Flags: c.offer.Flags, Features: c.offer.Features, FeaturesHi: c.offer.FeaturesHi,
	})
}

// awaitLeader is place.Here, but waits up to leaderWait while the shard has no leader.
func (s *session) awaitLeader(place stream.Place) (*stream.Shard, *stream.Elsewhere) {
	for h := (hold{left: leaderWait}); ; {
		shard, leader := place.Here()
		if shard != nil || leader.Lost || leader.Addr != "" || s.srv.draining.Load() || !h.wait(s.conn.ctx) {
			return shard, leader
		}
	}
}
