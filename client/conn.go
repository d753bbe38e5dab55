package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// conn is one connection to one broker.
type conn struct {
	client *Client
	// addr is what was dialled: configured, learned or named by a redirect.
	addr string
	link transport.Conn
	// flags and features are what the broker advertised on the connection's first stream. Every stream of the
	// connection gets the same.
	flags      wire.Flags
	features   wire.Features
	featuresHi wire.FeaturesHi
	events     *matcher
	// token is the last token that the broker accepted on this connection.
	token atomic.Pointer[string]
	// requests is nil until the first shard request, and after the stream has failed.
	requests atomic.Pointer[requestStream]

	// Guarded by pool.mu: subs counts the subscriptions that use the connection or are about to; retiring says that the
	// broker is shutting down, so that nothing new is begun here.
	subs     int
	retiring bool

	mu sync.Mutex
	// spare is the authenticated stream that the connection began with, until somebody needs a stream. Guarded by mu.
	spare *control
}

// newConn dials one resolved address and authenticates. addr is what it was resolved from.
func (c *Client) newConn(ctx context.Context, addr, ip string, learned bool) (*conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.cfg.DialTimeout,
		fmt.Errorf("no response within %v", c.cfg.DialTimeout))
	defer cancel()
	link, err := c.dialer.dial(ctx, ip, c.trust.config(serverName(c.cfg.ServerName, addr, learned)), c.pool.failsFast(addr))
	if err != nil {
		return nil, causeOf(ctx, err)
	}
	c.tokens.renew()
	cn := &conn{client: c, addr: addr, link: link, events: newMatcher()}
	st, ok, err := cn.authenticated(ctx)
	if err != nil {
		cn.close("authentication failed")
		return nil, causeOf(ctx, err)
	}
	cn.flags, cn.features = wire.BaseFlags, 0
	if ok != nil {
		cn.flags, cn.features = ok.ServerFlags, ok.ServerFeatures
		if cn.features.Has(wire.FeatureExtended) {
			cn.featuresHi = ok.ServerFeaturesHi
		}
	}
	cn.spare = st
	return cn, nil
}

// causeOf prefers the reason for which a context ended to the error that this led to.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (cn *conn) alive() bool { return cn.link.Context().Err() == nil }

// why is the reason for which the connection ended.
func (cn *conn) why() error { return context.Cause(cn.link.Context()) }

// close ends the connection. It is safe to call more than once.
func (cn *conn) close(reason string) {
	// The error only repeats that the connection is closed.
	_ = cn.link.CloseWithError(0, reason)
}

// watch ends the connection when everything on it would wait for ever and a new one may do better: when its path no
// longer carries what is sent though the broker is heard, and when the broker has fallen silent and another one is known.
func (cn *conn) watch() {
	var path udp.PathWatch
	cn.watchAlone(&path)
	var silence silenceWatch
	var pause pauseWatch
	var looked time.Time
	tick := time.NewTicker(silenceInterval)
	defer tick.Stop()
	for {
		select {
		case <-cn.link.Context().Done():
			return
		case now := <-tick.C:
			var stats quic.ConnectionStats
			switch link := cn.link.(type) {
			case *tcpmux.Conn:
				stats = link.Probe()
			case transport.QUIC:
				stats = link.ConnectionStats()
				if now.Sub(looked) >= udp.PathWatchInterval {
					looked = now
					if path.Dead(now, stats) {
						cn.close(pathLost)
					}
				}
			}
			if silence.dead(now, stats, cn.client.cfg.SilenceTimeout) && !cn.client.pool.alone(cn.addr) {
				cn.close("broker is unresponsive")
			}
			link, isQUIC := cn.link.(transport.QUIC)
			if isQUIC && silence.suspect(stats) && !cn.client.pool.alone(cn.addr) &&
				portClosed(link.Context(), cn.client.cfg.Network, link.RemoteAddr().String()) && link.ConnectionStats().PacketsReceived == stats.PacketsReceived {
				cn.close("broker's port is closed")
			}
			if isQUIC && pause.unusual(stats.PacketsReceived) && cn.client.pool.canMoveSubscribers(cn) && sendProbe(link) {
				silence.asked = true
			}
		}
	}
}

// watchAlone checks only the path, until another broker is known or the connection ends. Detecting silence takes ten
// wake-ups a second, and is useless without a broker to fail over to.
func (cn *conn) watchAlone(path *udp.PathWatch) {
	if !cn.client.pool.alone(cn.addr) {
		return
	}
	var ticks <-chan time.Time
	link, isQUIC := cn.link.(transport.QUIC)
	if isQUIC {
		tick := time.NewTicker(udp.PathWatchInterval)
		defer tick.Stop()
		ticks = tick.C
	}
	for {
		select {
		case <-cn.link.Context().Done():
			return
		case <-cn.client.pool.several:
			return
		case now := <-ticks:
			if path.Dead(now, link.ConnectionStats()) {
				cn.close(pathLost)
			}
		}
	}
}

const pathLost = "network path to the broker lost"

// acceptEvents hands out the event streams that the broker opens until the connection ends, and then waits for what
// it has started.
func (cn *conn) acceptEvents() {
	ctx := cn.link.Context()
	var admitting sync.WaitGroup
	defer admitting.Wait()
	for {
		s, err := cn.link.AcceptUniStream(ctx)
		if err != nil {
			return
		}
		// Each stream by itself: one that does not begin must not hold up the others.
		admitting.Go(func() { cn.admit(ctx, s) })
	}
}

// admit reads an event stream's hello and brings the stream to its subscription, all within the time of a request.
func (cn *conn) admit(ctx context.Context, s transport.ReceiveStream) {
	timeout := cn.client.cfg.RequestTimeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e := &eventStream{stream: s, frames: newFrameBuf(s)}
	id, err := readHello(e, time.Now().Add(timeout))
	if err == nil && cn.events.offer(ctx, id, e) {
		return
	}
	e.drop()
	if cn.alive() {
		cn.client.log.Warn("dropped an event stream with no matching subscription",
			"broker", cn.addr, "subscription", id, "error", err)
	}
}

// readHello reads the first frame of an event stream.
func readHello(e *eventStream, deadline time.Time) (uint64, error) {
	if err := e.stream.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	m, err := readMessage(e.frames)
	if err != nil {
		return 0, err
	}
	hello, ok := m.(*wire.EventStreamHello)
	if !ok {
		return 0, &ProtocolError{Where: whereEvent, Err: fmt.Errorf("unexpected first message %q", m.MessageType())}
	}
	return hello.SubscriptionID, e.stream.SetReadDeadline(time.Time{})
}
