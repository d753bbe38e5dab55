package broker

import (
	"context"
	"log/slog"
	"net"

	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/transport"
)

const (
	// proxyProtocol is the target in the hello of a peer.KindProxy connection.
	proxyProtocol = "1"
	// proxyRingDivisor reduces the proxy's tail ring memory below a relay's default, because a broker has shards too.
	proxyRingDivisor = 4
)

// proxy is a relay whose upstream is the broker's own cluster. It implements server.Proxy.
type proxy struct {
	*relay.Relay

	member *member
}

// Available implements server.Proxy.
func (p proxy) Available() bool { return p.member.cluster.Serves(capability.Proxy) }

// openProxy creates the relay, which connects on first use. It uses the peer port, so it needs no token or client
// certificate and does not depend on the advertised addresses.
func (m *member) openProxy() (err error) {
	b := m.b
	dialer := &transport.PeerDialer{Dial: func(ctx context.Context, node string) (net.Conn, error) {
		return m.peers.Dial(ctx, node, peer.KindProxy, proxyProtocol)
	}}
	shard := b.cfg.shardConfig()
	shard.Clock = b.clock
	m.mirrors, err = relay.New(relay.Config{
		Client: func(tenant string) (client.Config, error) {
			return client.Config{
				Addrs: []string{transport.PeerAddr(m.self.Node)}, Transport: client.TransportTCP, Peers: dialer,
				Tenant: tenant, Token: m.self.Node,
			}, nil
		},
		// Mirrors are looked up for each subscription, so there is nothing to invalidate.
		Gone: func(*relay.Stream) {}, Grown: func(*relay.Stream) {},
		Self: m.self.Node, Shard: shard, RingBytes: defaultRingBytes() / proxyRingDivisor, MaxStreams: b.cfg.Limits.MaxStreams,
		Metrics: b.metrics, Log: b.log.With(slog.String("component", "proxy")),
	})
	b.api.Proxy = m.mirrors
	return err
}

// serveProxies accepts the other brokers' proxy connections.
func (b *Broker) serveProxies(context.Context) error {
	if b.member == nil {
		return nil
	}
	b.member.peers.Handle(peer.KindProxy, func(ctx context.Context, c *peer.Conn) {
		if c.Target != proxyProtocol {
			b.log.Warn("rejected a proxy connection: unknown version", slog.String("peer", c.Node), slog.String("version", c.Target))
			_ = c.Close() // nothing was written
			return
		}
		b.server.ServePeer(ctx, c, c.Node)
	})
	return nil
}
