package server

import (
	"log/slog"
	"time"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/internal/transport"
)

// watchPaths ends connections whose clients are heard but get nothing any more, so
// that they connect anew and go on. It runs until the server closes.
func (s *Server) watchPaths() {
	tick := time.NewTicker(udp.PathWatchInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.closing:
			return
		case now := <-tick.C:
			for _, c := range s.open() {
				if q, ok := c.link.(transport.QUIC); ok && c.path.Dead(now, q.ConnectionStats()) {
					s.log.Warn("connection closed: packets arrive from the client, but it acknowledges none; the network may be dropping large datagrams",
						slog.String("remote", c.remote))
					c.close(closePathLost, "path lost")
				}
			}
		}
	}
}
