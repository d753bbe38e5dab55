package server

import (
	"log/slog"
	"time"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/internal/transport"
)

// watchPaths closes QUIC connections whose clients still send packets but no longer receive any, so that those clients
// reconnect. It also checks clients' probes, and runs until the server closes.
func (s *Server) watchPaths() {
	tick := time.NewTicker(udp.PathWatchInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.closing:
			return
		case now := <-tick.C:
			hasQUIC := s.connLimiter.hasQUIC()
			if s.checkProbes(hasQUIC); !hasQUIC {
				continue
			}
			for _, c := range s.connections() {
				if q, ok := c.Conn.(transport.QUIC); ok && c.path.Dead(now, q.ConnectionStats()) {
					s.cfg.Log.Warn("connection closed: packets arrive from the client, but it acknowledges none; the network may be dropping large datagrams",
						slog.String("remote", c.RemoteAddr().String()))
					c.close(closePathLost, "path lost")
				}
			}
		}
	}
}
