package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/client/internal/eventstream"
	"felix.dev/felix/client/internal/framebuf"
	"felix.dev/felix/client/internal/pool"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/transport"
)

type conn struct {
	pool.Conn
	client *Client
	// opened is when the handshake completed, and dialTimeout is the limit that it had.
	opened      time.Time
	dialTimeout time.Duration
	// flags and features are the capabilities that the broker advertised on the first stream. They apply to all streams
	// of the connection.
	flags      wire.Flags
	features   wire.Features
	featuresHi wire.FeaturesHi
	events     *eventstream.Matcher
	// acceptedToken is the last token that the broker accepted on this connection.
	acceptedToken atomic.Pointer[string]
	// awaitsStream is set from an attempt to open a stream until one succeeds.
	awaitsStream atomic.Bool
	// requests is the stream that carries shard requests. It is nil until the first request, and after the stream has
	// failed.
	requests atomic.Pointer[requestStream]

	mu sync.Mutex
	// initialStream is the stream that authenticated the connection. It is reused by the first caller that needs a
	// stream, and is nil afterwards. Guarded by mu.
	initialStream *controlStream
	shardWatches  []*shardWatch // guarded by mu
}

func (c *Client) newPool() *pool.Pool[*conn] {
	cfg := &c.cfg
	return pool.New(c.lifetime, pool.Config[*conn]{
		Addrs: cfg.Addrs, MaxSubscriptionsPerConn: cfg.MaxSubscriptionsPerConn, Network: cfg.Network, Log: cfg.Log,
		DialTimeout: cfg.DialTimeout, DialStagger: cfg.DialStagger, Liveness: c.liveness, NoResolve: cfg.Peers != nil,
		Go: c.running.Go, Open: c.newConn, Serve: c.serveConn, IsFinal: isFinalDialError, ErrClosed: ErrClosed,
		ConnectError: func(errs []error) error { return &ConnectError{Errs: errs} },
	})
}

// serveConn refreshes the topology and accepts event streams until the connection closes.
func (c *Client) serveConn(cn *conn) {
	c.log.Debug("connected", "broker", cn.Addr, "remote", cn.Link.RemoteAddr().String(),
		"transport", transportOf(cn.Link), "gso", cn.Link.State().GSO)
	if cn.features.Has(wire.FeatureTopology) {
		c.running.Go(func() { c.followTopology(cn) })
	}
	c.dials.redial.Store(0)
	cn.acceptEvents()
	c.dials.redial.Store(int64(cn.redialTimeout(time.Now())))
}

func (c *Client) onClosedPort(addr, ip string) dialer.OnClosedPort {
	isName := addr != ip // a name can resolve to several brokers
	switch {
	case c.pool.FailsFast(addr) || c.dials.patient():
		return dialer.FailDial
	case c.pool.OnlyBroker(addr) && !isName:
		return dialer.KeepDialing
	}
	return dialer.DialNext
}

// newConn connects to ip, the resolved form of addr, and authenticates. The learned flag is set if addr came from the
// cluster instead of Config.Addrs.
func (c *Client) newConn(ctx context.Context, addr, ip string, learned bool) (*conn, error) {
	timeout := c.dialTimeout()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %v", timeout))
	defer cancel()
	link, err := c.dialer.Dial(ctx, addr, ip, c.tls.config(serverName(c.cfg.ServerName, addr, learned)), c.onClosedPort(addr, ip))
	if err != nil {
		c.dials.recordFailure(ctx, err)
		return nil, causeOf(ctx, err)
	}
	c.tokens.Reload()
	cn := &conn{Conn: pool.Conn{Addr: addr, Link: link}, client: c, opened: time.Now(), dialTimeout: timeout, events: eventstream.NewMatcher()}
	st, ok, err := cn.openAuthenticated(ctx)
	if err != nil {
		c.dials.recordFailure(ctx, err)
		cn.Close("authentication failed")
		return nil, causeOf(ctx, err)
	}
	cn.flags, cn.features = wire.BaseFlags, 0
	if ok != nil {
		cn.flags, cn.features = ok.ServerFlags, ok.ServerFeatures
		cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: ok.ProbeIntervalMS, RedialSpreadMS: ok.RedialSpreadMS}, 0)
		if cn.features.Has(wire.FeatureExtended) {
			cn.featuresHi = ok.ServerFeaturesHi
		}
		cn.featuresHi = cn.featuresHi.Resolve(ok.Extensions)
	}
	cn.CanProxy = cn.featuresHi.Has(wire.FeatureHiProxy) && c.cfg.Peers == nil
	cn.initialStream = st
	return cn, nil
}

// causeOf returns ctx's cause if ctx has ended, unless err explains more.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil && !isA[*tls.CertificateVerificationError](err) {
		return context.Cause(ctx)
	}
	return err
}

// acceptEvents accepts event streams until the connection closes, and then waits for the goroutines that it started.
func (cn *conn) acceptEvents() {
	ctx := cn.Link.Context()
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		s, err := cn.Link.AcceptUniStream(ctx)
		if err != nil {
			return
		}
		// Use a goroutine per stream, so that a late first frame on one stream does not delay other streams.
		handlers.Go(func() { cn.deliverEventStream(ctx, s) })
	}
}

// deliverEventStream reads the subscription ID from an event stream and passes the stream to that subscription. It
// cancels the stream if no subscription accepts it within RequestTimeout. A stream may carry a notice instead.
func (cn *conn) deliverEventStream(ctx context.Context, s transport.ReceiveStream) {
	timeout := cn.client.cfg.RequestTimeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e := &eventstream.Stream{Receiver: s, Frames: framebuf.New(cn.EventReader(s))}
	var id uint64
	m, err := readFirstMessage(e, time.Now().Add(timeout))
	switch m := m.(type) {
	case nil:
		cn.handleStreamChanged(nil) // the unread message may have been this notice
	case *wire.EventStreamHello:
		if id = m.SubscriptionID; cn.events.Offer(ctx, id, e) {
			return
		}
	case *wire.ProbeInterval:
		cn.SetProbeInterval(m, s.StreamID())
		e.Cancel()
		return
	case *wire.StreamChanged:
		cn.handleStreamChanged(m)
		e.Cancel()
		return
	default:
		err = &ProtocolError{Where: whereEvent, Err: fmt.Errorf("unexpected first message %q", m.MessageType())}
	}
	e.Cancel()
	if cn.Alive() {
		cn.client.log.Warn("dropped an event stream with no matching subscription",
			"broker", cn.Addr, "subscription", id, "error", err)
	}
}

func readFirstMessage(e *eventstream.Stream, deadline time.Time) (wire.Message, error) {
	if err := e.Receiver.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	m, err := readMessage(e.Frames)
	if err == nil {
		err = e.Receiver.SetReadDeadline(time.Time{})
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// topologyRefreshInterval returns how often a connection asks for the cluster's brokers, before up to 50% jitter is
// added. A request costs the broker as much as several probes, so the interval grows with the probe interval.
func topologyRefreshInterval(probeInterval time.Duration) time.Duration {
	return max(time.Minute, 24*probeInterval)
}

// followTopology periodically adds the cluster's brokers to the pool's address list, until cn closes.
func (c *Client) followTopology(cn *conn) {
	ctx := cn.Link.Context()
	// A client that already knows the brokers spares a crowded one, whose other clients may all be reconnecting.
	if interval := cn.ProbeInterval(); c.knowsTopology.Load() && interval > wire.MinProbeInterval && !sleepWithJitter(ctx, interval) {
		return
	}
	for {
		brokers, err := cn.topology(ctx)
		switch {
		case err == nil:
			c.knowsTopology.Store(true)
			for _, b := range brokers {
				c.pool.Learn(b.Addr)
			}
		case !cn.Alive():
			return
		default:
			c.log.Warn("failed to refresh the cluster topology; using the known brokers", "broker", cn.Addr, "error", err)
		}
		if !sleepWithJitter(ctx, topologyRefreshInterval(cn.ProbeInterval())) {
			return
		}
	}
}

// sleepWithJitter waits for d and up to 50% more. It returns false if ctx ends first.
func sleepWithJitter(ctx context.Context, d time.Duration) bool {
	return sleep.For(ctx, d/2+sleep.Jitter(d)) == nil
}

// The client checks for a new token to present to its brokers when a renewal is due, within these limits.
const minTokenCheckInterval, maxTokenCheckInterval = time.Second, time.Minute

// renewTokens replaces the token before it expires and authenticates each connection with the new one. The broker then
// moves the connection's publishers and subscriptions to that token. It runs until the client is closed.
func (c *Client) renewTokens() {
	timer := time.NewTimer(minTokenCheckInterval)
	defer timer.Stop()
	for {
		select {
		case <-c.lifetime.Done():
			return
		case <-c.tokenReplaced:
		case <-timer.C:
		}
		ctx, cancel := context.WithTimeout(c.lifetime, c.cfg.RequestTimeout)
		token, err := c.tokens.Refresh(ctx)
		cancel()
		if err != nil && c.lifetime.Err() == nil {
			c.log.Warn("failed to renew the token; using the previous one", "error", err)
		}
		wait := maxTokenCheckInterval
		if due := c.tokens.NextRefresh(); !due.IsZero() {
			wait = min(wait, time.Until(due))
		}
		var presenting sync.WaitGroup
		c.pool.Each(func(cn *conn, _ int) {
			if last := cn.acceptedToken.Load(); token != "" && (last == nil || *last != token) {
				presenting.Go(cn.presentToken)
				wait = 0
			}
		})
		presenting.Wait()
		timer.Reset(max(wait, minTokenCheckInterval))
	}
}

func (cn *conn) presentToken() {
	ctx, cancel := cn.requestContext(cn.client.lifetime)
	defer cancel()
	st, _, err := cn.openAuthenticated(ctx)
	if err != nil {
		cn.client.log.Debug("failed to present a renewed token", "broker", cn.Addr, "error", err)
		return
	}
	st.cancel()
}

// distrustRedirect demotes the broker at from if the leader that it named failed with err, which may be nil. That broker may
// be cut off, and a client that asked it again would alternate between the two. from is "" if there was no redirect.
func (c *Client) distrustRedirect(from string, err error) {
	if from != "" && codeOf(err) == wire.CodeShardUnavailable {
		c.pool.Demote(from)
	}
}

// nextBroker returns the broker to try after the one at lastAddr failed with err, or "" for any broker.
func (c *Client) nextBroker(lastAddr string, err error) string {
	if lastAddr != "" && isDraining(err) {
		c.pool.MarkDraining(lastAddr)
		return ""
	}
	if lastAddr == "" || !shouldFailOver(err) && !isA[*ConnectError](err) {
		return ""
	}
	return c.pool.FailOver(lastAddr)
}
