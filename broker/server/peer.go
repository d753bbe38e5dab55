package server

import (
	"context"
	"log/slog"
	"net"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/transport/tcpmux"
)

// maxPeerConnections keeps proxy connections, one per tenant and broker, from using up the peer listener's connections,
// which replication needs.
const maxPeerConnections = 256

// peerBroker is a broker of this cluster that proxies subscriptions and shard requests.
type peerBroker struct {
	node string
	// usage has no limits, because the proxying broker applies the tenant's limits to its own clients.
	usage *tenant
}

// ServePeer serves another broker's Proxy, and returns once conn is closed. The caller must have authenticated node
// as a member of the cluster: the connection may use any stream or cache without a token.
func (s *Server) ServePeer(ctx context.Context, conn net.Conn, node string) {
	defer s.peerConnections.Add(-1)
	if s.peerConnections.Add(1) > maxPeerConnections {
		s.log.Warn("rejected a proxy connection: limit reached", slog.String("peer", node), slog.Int("limit", maxPeerConnections))
		_ = conn.Close() // nothing was written
		return
	}
	link, err := tcpmux.Server(ctx, conn, tcpConfig(&s.cfg, s.windows))
	if err != nil {
		s.log.Debug("failed to accept a proxy connection", slog.String("peer", node), slog.Any("error", err))
		return
	}
	c := newConnection(s, link)
	c.peer = &peerBroker{node: node, usage: s.newTenant(node, TenantLimit{})}
	select {
	case s.peers <- c:
	case <-s.closing:
		c.close(closeShutdown, "broker shutting down")
	}
	<-link.Done()
}

// acceptPeers starts the connections of ServePeer from a goroutine that Close waits for.
func (s *Server) acceptPeers() {
	for {
		select {
		case c := <-s.peers:
			s.serve(c)
		case <-s.closing:
			return
		}
	}
}

// peerPermissions cover the requests that another broker forwards after authorizing its client.
var peerPermissions = []string{"stream.subscribe:*", "stream.publish:*", "stream.manage:*", "cache.read:*", "cache.write:*"}

// verify returns the principal of a token, or of another broker.
func (c *connection) verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	if c.peer != nil {
		return auth.NewPrincipal("broker:"+c.peer.node, tenant, peerPermissions), nil
	}
	return c.srv.cfg.Auth.Verify(ctx, tenant, token)
}
