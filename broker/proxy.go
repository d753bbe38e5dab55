package broker

import (
	"context"
	"log/slog"
	"net"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/transport"
)

const (
	// proxyProtocol is the proxy protocol's version. A peer.KindProxy connection with another Target is closed.
	proxyProtocol = "1"
	// proxyRingDivisor limits the proxy's tail rings to a fraction of a relay's default, leaving memory for local
	// shards.
	proxyRingDivisor = 4
)

// proxy is a relay whose upstream is the broker's own cluster. It implements server.Proxy.
type proxy struct {
	*relay.Relay

	member *member
}

// Available implements server.Proxy.
func (p proxy) Available() bool { return p.member.cluster.Serves(capability.Proxy) }

// openProxy creates the relay that serves other brokers' shards to this broker's clients. The relay connects on first
// use through the peer port, so it needs no token, client certificate or advertised client address.
func (m *member) openProxy() (err error) {
	b := m.b
	dialer := &transport.PeerDialer{Dial: func(ctx context.Context, node string) (net.Conn, error) {
		return m.dialForClients(ctx, node, peer.KindProxy, proxyProtocol)
	}}
	shard := b.cfg.shardConfig()
	shard.Clock, shard.Memory = b.clock, b.memory
	shard.Changes = b.env.Changes
	m.proxyRelay, err = relay.New(relay.Config{
		Client: func(tenant string) (client.Config, error) {
			return client.Config{
				Addrs: []string{transport.PeerAddr(m.self.Node)}, Transport: client.TransportTCP, Peers: dialer,
				Tenant: tenant, Token: m.self.Node,
				// Many subscribers depend on these connections, so a busy leader must not slow their probes.
				KeepAlive: client.DefaultKeepAlive, IdleTimeout: client.DefaultIdleTimeout,
			}, nil
		},
		// The proxy looks up the fed shard for each subscription, so it needs no notice of deleted streams or new shards.
		Gone: func(*relay.Stream) {}, Grown: func(*relay.Stream) {},
		Proxy: true, Self: m.self.Node, Shard: shard, RingBytes: defaultRingBytes() / proxyRingDivisor, MaxStreams: b.cfg.Limits.MaxStreams,
		Metrics: b.metrics, Log: b.log.With(slog.String("component", "proxy")),
	})
	b.api.Proxy = m.proxyRelay
	return err
}

func (b *Broker) serveProxies(context.Context) error {
	if b.member == nil {
		return nil
	}
	b.member.peers.Handle(peer.KindProxy, func(ctx context.Context, c *peer.Conn) {
		if c.Target != proxyProtocol {
			b.log.Warn("rejected a proxy connection: unknown version", slog.String("peer", c.Node), slog.String("version", c.Target))
			_ = c.Close() // nothing was written, so a close error is harmless
			return
		}
		b.server.ServePeer(ctx, c, c.Node)
	})
	return nil
}
