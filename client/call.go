package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

// The delay between attempts of a shard request doubles between these limits.
const (
	firstRequestRetry = 10 * time.Millisecond
	lastRequestRetry  = 250 * time.Millisecond
)

var errRequestTimeout = &Error{Retry: wire.RetryNow, Message: "the request timed out", Err: errNoAnswer}

func (c *Client) streamRef(s Stream) wire.StreamRef {
	return wire.StreamRef{TenantID: c.cfg.Tenant, Namespace: s.Namespace, Stream: s.Name}
}

// call is Request for a response of type R.
func call[R wire.Message](ctx context.Context, c *Client, request wire.ShardRequest) (R, error) {
	m, err := c.Request(ctx, request, nil)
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
	return response, unexpected(request.MessageType(), m)
}

// Request sends a protocol message to the leader of its shard and returns the response. Relays use it to forward
// requests, with origin describing their own client. Applications should use the typed methods.
//
// It retries for up to Config.RequestTimeout, but never resends a write that may have been applied. The error of such
// a write matches ErrOutcomeUnknown.
func (c *Client) Request(ctx context.Context, request wire.ShardRequest, origin *wire.Origin) (wire.Message, error) {
	r := shardRequest{client: c, target: request.Target(), frame: multiplex.Frame{Message: request, Origin: origin}}
	r.route = c.requestRoutes.get(&r.target)
	r.deadline = time.Now().Add(c.cfg.RequestTimeout + min(max(r.target.Wait, 0), wire.MaxWait))
	for delay := firstRequestRetry; ; delay = min(2*delay, lastRequestRetry) {
		response, err := r.attempt(ctx)
		if err == nil {
			return response, nil
		}
		if ctx.Err() == nil && (movesOver(err) || errors.Is(err, ErrOutcomeUnknown) || isA[*ConnectError](err)) {
			r.failOver(err)
		}
		if ctx.Err() != nil || !resendable(err) {
			return nil, err
		}
		pause, left := max(delay/2+rand.N(delay/2), askedWait(err)), time.Until(r.deadline) //nolint:gosec // jitter
		select {
		case <-time.After(min(pause, left)):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if pause >= left {
			return nil, err
		}
	}
}

// resendable reports whether a request had no effect and may succeed without the application's help.
func resendable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return isA[*ConnectError](err)
	}
	return e.Is(ErrRetryable) && (movesOver(e) && e.Retry != wire.RetryAfter || credentialsEnded(e) != nil ||
		e.Code == wire.CodeOverloaded && !e.final())
}

// shardRequest is the state of one call of Client.Request.
type shardRequest struct {
	client *Client
	target wire.Target
	frame  multiplex.Frame
	route  requestRoute
	asked  string // the broker of the last attempt, or "" if none was connected
	// deadline is not a context, because creating one costs more than encoding a request.
	deadline time.Time
}

// connect returns a connection to addr, or to any broker if addr is "".
func (r *shardRequest) connect(ctx context.Context, addr string) (*conn, error) {
	if cn, ok := r.client.pool.Established(addr); ok && ctx.Err() == nil && time.Until(r.deadline) > 0 {
		return cn, nil
	}
	ctx, cancel := context.WithDeadlineCause(ctx, r.deadline, errRequestTimeout)
	defer cancel()
	return r.client.pool.Get(ctx, addr, false)
}

// attempt sends the request and follows redirects.
func (r *shardRequest) attempt(ctx context.Context) (wire.Message, error) {
	c := r.client
	for range maxHops + 1 {
		r.asked = ""
		cn, err := r.connect(ctx, r.route.addr)
		if isA[*ConnectError](err) && c.pool.Unreachable(r.route.addr) {
			r.route.proxy = true
			cn, err = r.connect(ctx, "")
		}
		if err != nil {
			return nil, err
		}
		r.asked, r.frame.Proxy = cn.Addr, r.route.proxy
		response, err := cn.roundTrip(ctx, r.frame, &r.target, r.deadline)
		moved, ok := response.(*wire.ShardRedirect)
		if !ok {
			return response, err
		}
		// A broker that redirects to its own address shares that address with the leader.
		r.route = requestRoute{addr: moved.Addr, proxy: moved.Addr == cn.Addr}
		c.requestRoutes.set(&r.target, Shards{Count: moved.Shards, Routing: moved.Routing}, r.route)
	}
	return nil, &Error{Code: wire.CodeNotLeader, Retry: wire.RetryRedirect, Message: r.frame.Message.MessageType() + ": too many redirects"}
}

// failOver directs the next attempt, and the shard's later requests, away from the broker that failed.
func (r *shardRequest) failOver(err error) {
	r.client.requestRoutes.forget(&r.target)
	r.route = requestRoute{}
	if isDraining(err) {
		r.client.pool.MarkDraining(r.asked)
	} else if r.asked != "" {
		r.route.addr = r.client.pool.FailOver(r.asked)
	}
}
