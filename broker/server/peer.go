package server

import (
	"context"
	"log/slog"
	"net"

	"felix.dev/felix/internal/transport/tcpmux"
)

// maxPeerConnections limits the proxy connections that other brokers open to this one, one per tenant each. Further
// ones are closed, so that the peer listener has connections left for replication.
const maxPeerConnections = 256

// ServePeer serves another broker's Proxy, and returns once conn is closed. The caller must have authenticated node
// as a member of the cluster: the connection may use any stream or cache without a token.
func (s *Server) ServePeer(ctx context.Context, conn net.Conn, node string) {
	defer s.peerConnections.Add(-1)
	if s.peerConnections.Add(1) > maxPeerConnections {
		s.cfg.Log.Warn("rejected a proxy connection: limit reached", slog.String("peer", node), slog.Int("limit", maxPeerConnections))
		_ = conn.Close() // nothing was written, so a close error is irrelevant
		return
	}
	link, err := tcpmux.Server(ctx, conn, tcpConfig(&s.cfg, s.windows))
	if err != nil {
		s.cfg.Log.Debug("failed to accept a proxy connection", slog.String("peer", node), slog.Any("error", err))
		return
	}
	s.serveConn(link, node)
	<-link.Done()
}
