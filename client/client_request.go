package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport/multiplex"
)

// The delay between attempts of a shard request starts at the minimum and doubles up to the maximum.
const (
	minRequestRetryDelay = 10 * time.Millisecond
	maxRequestRetryDelay = 250 * time.Millisecond
)

var errRequestTimeout = &Error{Retry: wire.RetryNow, Message: "the request timed out", Err: errNoResponse}

func (c *Client) streamRef(s Stream) wire.StreamRef {
	return wire.StreamRef{TenantID: c.cfg.Tenant, Namespace: s.Namespace, Stream: s.Name}
}

// call sends request with Client.Request and returns a response of type R. It converts other responses to errors.
func call[R wire.Message](ctx context.Context, c *Client, request wire.ShardRequest) (R, error) {
	return callInTurn[R](ctx, c, request, nil)
}

func callInTurn[R wire.Message](ctx context.Context, c *Client, request wire.ShardRequest, turn *redialTurn) (R, error) {
	m, err := c.requestInTurn(ctx, request, nil, turn)
	response, ok := m.(R)
	if ok || err != nil {
		return response, err
	}
	if cursor, ok := m.(*wire.SubscribeCursorError); ok {
		return response, cursorErrorOf(cursor)
	}
	if refused, ok := m.(*wire.PublishRefused); ok && refused.Reason.Kind == wire.RefusedOffsetMismatch {
		return response, &OffsetMismatchError{Next: refused.Reason.Expected}
	}
	if conflict, ok := m.(*wire.CommitConflict); ok {
		return response, &StateConflictError{Key: conflict.Key, Exists: conflict.Version != nil, Version: deref(conflict.Version)}
	}
	return response, unexpectedResponse(request.MessageType(), m)
}

type shardRequest struct {
	client   *Client
	target   wire.Target
	frame    multiplex.Frame
	route    requestRoute
	turn     *redialTurn // nil unless the request is a poll of Consume
	lastAddr string      // the broker of the last attempt, or "" if none was connected
	// deadline is when the request times out. A context is not used, because creating one costs more than encoding a
	// request.
	deadline time.Time
}

// connect returns a connection to addr, or to any broker if addr is "".
func (r *shardRequest) connect(ctx context.Context, addr string) (*conn, error) {
	if cn, ok := r.client.pool.Established(addr); ok && ctx.Err() == nil && time.Until(r.deadline) > 0 {
		return cn, nil
	}
	if r.turn.postponesPoll(addr) {
		return nil, errNotRedialTurn
	}
	ctx, cancel := context.WithDeadlineCause(ctx, r.deadline, errRequestTimeout)
	defer cancel()
	return r.client.pool.GetForRequest(ctx, addr)
}

func (r *shardRequest) attempt(ctx context.Context) (wire.Message, error) {
	c := r.client
	redirectedBy := ""
	for range maxRedirects + 1 {
		r.lastAddr = ""
		cn, err := r.connect(ctx, r.route.addr)
		if isA[*ConnectError](err) && c.pool.Unreachable(r.route.addr) {
			r.route.useProxy = true
			cn, err = r.connect(ctx, "")
		}
		if err != nil {
			return nil, err
		}
		r.lastAddr, r.frame.Proxy = cn.Addr, r.route.useProxy
		response, err := cn.roundTrip(ctx, r.frame, &r.target, r.deadline)
		if r.turn != nil {
			*r.turn = redialTurn{lost: cn, since: time.Now()}
		}
		moved, ok := response.(*wire.ShardRedirect)
		if !ok {
			c.distrustRedirect(redirectedBy, err)
			return response, err
		}
		redirectedBy = cn.Addr
		// If a broker redirects to its own address, it shares that address with the leader, so ask it to proxy.
		r.route = requestRoute{addr: moved.Addr, useProxy: moved.Addr == cn.Addr}
		c.requestRoutes.set(&r.target, Shards{Count: moved.Shards, Routing: moved.Routing}, r.route)
	}
	return nil, &Error{Code: wire.CodeNotLeader, Retry: wire.RetryRedirect, Message: r.frame.Message.MessageType() + ": too many redirects"}
}

// failOver directs the next attempt, and the shard's later requests, away from the broker that failed.
func (r *shardRequest) failOver(err error) {
	c := r.client
	c.requestRoutes.forget(&r.target)
	r.route = requestRoute{}
	if isDraining(err) {
		c.pool.MarkDraining(r.lastAddr)
		return
	}
	if r.lastAddr == "" {
		return
	}
	r.route.addr = c.pool.FailOver(r.lastAddr)
	// A request for any broker prefers an established connection, even the only one to a broker that has just failed.
	if next, ok := c.pool.Established(""); ok && next.Addr == r.lastAddr && r.route.addr != "" {
		c.requestRoutes.set(&r.target, c.requestRoutes.shardsOf(&r.target), r.route)
	}
}

// maxRequestRoutes limits the number of streams and caches in requestRoutes. At the limit, all routes are discarded.
const maxRequestRoutes = 4096

// requestRoute is the destination of a shard's requests. The zero value is any broker.
type requestRoute struct {
	addr     string
	useProxy bool // ask the broker to forward the request to the leader instead of redirecting
}

// requestRoutes caches the leaders that redirects have reported, and the alternatives to brokers that failed.
// The zero value is ready to use.
type requestRoutes struct {
	mu     sync.RWMutex
	byName map[requestObject]objectRoutes
}

type requestObject struct {
	namespace, name string
	isCache         bool
}

type objectRoutes struct {
	Shards

	byShard map[uint32]requestRoute
}

func objectOf(t *wire.Target) requestObject { return requestObject{t.Namespace, t.Name, t.Cache} }

func (rs *requestRoutes) get(t *wire.Target) requestRoute {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	o := rs.byName[objectOf(t)]
	return o.byShard[t.ShardOf(o.Count, o.Routing)]
}

// shardsOf returns the shards that the last redirect reported, or the zero value if there was none.
func (rs *requestRoutes) shardsOf(t *wire.Target) Shards {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	return rs.byName[objectOf(t)].Shards
}

func (rs *requestRoutes) set(t *wire.Target, shards Shards, route requestRoute) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	o, ok := rs.byName[objectOf(t)]
	if !ok || o.Shards != shards {
		if rs.byName == nil || len(rs.byName) >= maxRequestRoutes {
			rs.byName = make(map[requestObject]objectRoutes)
		}
		o = objectRoutes{shards, make(map[uint32]requestRoute)}
		rs.byName[objectOf(t)] = o
	}
	o.byShard[t.ShardOf(o.Count, o.Routing)] = route
}

func (rs *requestRoutes) forget(t *wire.Target) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	o := rs.byName[objectOf(t)]
	delete(o.byShard, t.ShardOf(o.Count, o.Routing))
}

// callerRetries reports whether a retryable error is returned without a retry. A forwarding broker passes on the reason of a
// slow search, because another attempt would outlast its client's timeout.
func (r *shardRequest) callerRetries(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok && e.Reason == wire.ReasonIndexing {
		return r.frame.Origin != nil
	}
	return codeOf(err) == wire.CodeOverloaded && r.callerRetriesOverload()
}

// callerRetriesOverload reports whether an overloaded response is returned without a retry. A forwarding broker would
// otherwise outlast its client's timeout, and Consume would not report why its first poll, which claims nothing, fails.
func (r *shardRequest) callerRetriesOverload() bool {
	poll, isPoll := r.frame.Message.(*wire.GroupPoll)
	return r.frame.Origin != nil || isPoll && poll.MaxRecords == 0
}
