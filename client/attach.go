package client

import (
	"context"
	"fmt"
	"sync/atomic"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/eventstream"
)

// maxHops bounds how often one request follows not_leader.
const maxHops = 3

// target is what a subscription reads.
type target struct {
	stream Stream
	shard  uint32
	// cacheFilter selects records if stream is a cache's change log.
	cacheFilter wire.CacheFilter
	// proxyFor is the node id of a leader that the client cannot reach.
	proxyFor string
	// direct disables the fallback to a proxy.
	direct bool
	// metadata requests record metadata.
	metadata bool
}

// attachment is one event stream of a subscription: a subscription that resumes has several, one after another.
type attachment struct {
	*eventstream.Stream
	conn       *conn
	id         uint64
	hasOffsets bool
	start      uint64
	live       uint64

	// left is closed by leave. It is nil unless the subscription is proxied.
	left chan struct{}
	// leader is set to the leader's address when the proxy is no longer needed.
	leader atomic.Pointer[string]
}

// leave gives up the event stream and the place on its connection.
func (a *attachment) leave() {
	if a.left != nil {
		close(a.left)
	}
	a.Cancel()
	a.conn.client.pool.Release(&a.conn.Conn)
}

// attach subscribes once, following redirects. addr is the broker to ask first, "" for any; asked is the one that was asked
// last, "" if none could be.
func (c *Client) attach(ctx context.Context, t target, start Start, addr string) (a *attachment, asked string, err error) {
	a, asked, moved, err := c.attachAt(ctx, t, start, addr)
	seen := map[string]bool{}
	for hops := 0; moved != nil; hops++ {
		switch {
		case moved.Addr == "":
			return nil, asked, redirectError("redirect has no leader address", moved)
		case seen[moved.NodeID] && (moved.Addr != asked || !c.pool.CanProxy()):
			return nil, asked, redirectError("redirect loop", moved)
		case hops == maxHops:
			return nil, asked, redirectError("too many redirects", moved)
		}
		seen[moved.NodeID] = true
		a, asked, moved, err = c.followRedirect(ctx, t, start, asked, moved)
	}
	return a, asked, err
}

// redirectError is retryable: the cluster is likely to be changing its leader.
func redirectError(what string, moved *wire.NotLeader) error {
	return &Error{
		Code: wire.CodeNotLeader, Retry: wire.RetryRedirect,
		Message: fmt.Sprintf("subscribe: %s (node %s, generation %d)", what, moved.NodeID, moved.Generation),
	}
}

// attachAt subscribes at one broker. moved is set if another one leads the shard.
func (c *Client) attachAt(ctx context.Context, t target, start Start, addr string) (_ *attachment, asked string, moved *wire.NotLeader, _ error) {
	cn, err := c.pool.Get(ctx, addr, true)
	if err != nil {
		return nil, addr, nil, err
	}
	a, moved, err := cn.subscribe(ctx, t, start)
	if a == nil {
		c.pool.Release(&cn.Conn)
	}
	return a, cn.Addr, moved, err
}

// subscribe asks for a subscription and waits for its event stream.
func (cn *conn) subscribe(ctx context.Context, t target, start Start) (*attachment, *wire.NotLeader, error) {
	if start.kind != startLatest && !cn.flags.Has(wire.FlagEventOffsets) {
		return nil, nil, &UnsupportedError{What: "offsets, so a subscription can only start at the latest record"}
	}
	if !cn.featuresHi.Has(wire.FeatureHiProxy) {
		t.proxyFor = ""
	}
	t.metadata = t.metadata && cn.featuresHi.Has(wire.FeatureHiRecordMetadata)
	m, err := cn.ask(ctx, subscribeRequest(cn.client.cfg.Tenant, t, start))
	if err != nil {
		return nil, nil, err
	}
	switch m := m.(type) {
	case *wire.Subscribed:
		a := &attachment{conn: cn, id: m.SubscriptionID}
		if m.StartOffset != nil {
			a.hasOffsets, a.start, a.live = true, *m.StartOffset, *m.StartOffset
			if m.LiveOffset != nil {
				a.live = *m.LiveOffset
			}
		}
		a.Stream, err = cn.awaitStream(ctx, m.SubscriptionID)
		if err != nil {
			return nil, nil, err
		}
		return a, nil, nil
	case *wire.NotLeader:
		return nil, m, nil
	case *wire.SubscribeCursorError:
		return nil, nil, cursorErrorOf(m)
	}
	return nil, nil, unexpected("subscribe", m)
}

// awaitStream waits for the event stream of a subscription, as long as its connection lives.
func (cn *conn) awaitStream(ctx context.Context, id uint64) (*eventstream.Stream, error) {
	ctx, cancel := cn.requestContext(ctx)
	defer cancel()
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	defer context.AfterFunc(cn.Link.Context(), func() { stopWaiting(errNoAnswer) })()
	e, err := cn.events.Await(waiting, id)
	if err != nil {
		return nil, cn.requestError(ctx, err)
	}
	return e, nil
}

func subscribeRequest(tenant string, t target, start Start) *wire.Subscribe {
	m := &wire.Subscribe{
		TenantID: tenant, Namespace: t.stream.Namespace, Stream: t.stream.Name, ProxyFor: t.proxyFor, CacheFilter: t.cacheFilter,
		Metadata: t.metadata,
	}
	if t.shard != 0 {
		m.Shard = &t.shard
	}
	m.Start = new(start.wire())
	return m
}
