package relay

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// dialAgain is how long an attempt to reach upstream that failed answers for others.
const dialAgain = 500 * time.Millisecond

// upstream is the way there for one tenant. What is in it belongs to whoever has the
// turn.
type upstream struct {
	tenant string
	turn   chan struct{} // cap 1
	used   time.Time     // when somebody last wanted it; guarded by Relay.mu
	c      *client.Client
	failed time.Time
	err    error
	closed bool
}

// client is upstream for a tenant, connected.
func (r *Relay) client(ctx context.Context, tenant string) (*client.Client, error) {
	u := r.upstream(tenant)
	if u == nil {
		return nil, closing()
	}
	select {
	case u.turn <- struct{}{}:
		defer func() { <-u.turn }()
	case <-ctx.Done():
		return nil, unreachable(context.Cause(ctx))
	}
	switch {
	case u.closed:
		return nil, unreachable(errGivenUp)
	case u.c != nil:
		return u.c, nil
	case time.Since(u.failed) < dialAgain:
		return nil, u.err
	}
	cfg, err := r.cfg.Client(tenant)
	if err != nil {
		err = &stream.Error{
			Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: reasonForbidden,
			Message: "the relay has no upstream credentials for the tenant", Err: err,
		}
	} else {
		u.c, err = client.Dial(ctx, cfg)
	}
	if err != nil {
		u.failed, u.err = time.Now(), err
		r.cfg.Log.Warn("upstream cannot be reached", slog.String("tenant", tenant), slog.Any("error", err))
		return nil, err
	}
	u.err = nil
	return u.c, nil
}

// errNoConnection is a client that has lost its brokers, and looks for them.
var errNoConnection = errors.New("relay: no connection to upstream")

// trouble says why upstream cannot be used; nil: it can, or somebody is finding out.
func (u *upstream) trouble() error {
	select {
	case u.turn <- struct{}{}:
		defer func() { <-u.turn }()
	default:
		return nil
	}
	if u.c != nil && len(u.c.Connections()) == 0 {
		return errNoConnection
	}
	return u.err
}

// close ends the client.
func (u *upstream) close() {
	u.turn <- struct{}{}
	defer func() { <-u.turn }()
	u.closed = true
	if u.c != nil {
		_ = u.c.Close() // what it says is said to those who use it
	}
}

// maxStrangers bounds the tenants that have a client and no stream open: whoever comes
// with a token may name tenants.
const maxStrangers = 64

// errGivenUp is a client that was closed because others were in more need of one.
var errGivenUp = errors.New("relay: the connection was abandoned")

// upstream is the way there for a tenant; nil: the relay is closed.
func (r *Relay) upstream(tenant string) *upstream {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.upstreams[tenant]
	if u == nil && !r.closed {
		r.makeRoom()
		u = &upstream{tenant: tenant, turn: make(chan struct{}, 1)}
		r.upstreams[tenant] = u
	}
	if u != nil {
		u.used = time.Now()
	}
	return u
}

// makeRoom gives a client up if as many tenants as may have one for nothing: that of who
// has not been heard of for the longest time. The caller holds mu.
func (r *Relay) makeRoom() {
	strangers := 0
	var last *upstream
	for tenant, u := range r.upstreams {
		if r.tenants[tenant] > 0 {
			continue
		}
		strangers++
		if last == nil || u.used.Before(last.used) {
			last = u
		}
	}
	if strangers >= maxStrangers {
		delete(r.upstreams, last.tenant)
		r.tasks.Go(last.close)
	}
}

// dropUnused closes the clients of tenants that have been without streams for a while.
func (r *Relay) dropUnused(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tenant, u := range r.upstreams {
		if r.tenants[tenant] == 0 && now.Sub(u.used) > r.cfg.IdleTimeout && !r.closed {
			delete(r.upstreams, tenant)
			r.tasks.Go(u.close)
		}
	}
}

// upstreamName is a stream as its tenant's client names it.
func upstreamName(n stream.Name) client.Stream {
	return client.Stream{Namespace: n.Namespace, Name: n.Stream}
}
