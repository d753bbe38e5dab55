package server

import (
	"log/slog"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

// watchPaths closes QUIC connections whose clients still send packets but no longer receive any, so that those clients
// reconnect. It also checks clients' probes, and runs until the server closes.
func (s *Server) watchPaths() {
	tick := time.NewTicker(udp.PathWatchInterval)
	defer tick.Stop()
	var backlog time.Duration
	clock := s.socket.timeouts.clock
	for {
		select {
		case <-s.closing:
			return
		case due := <-tick.C:
			load, counts := clock.tick(due, time.Now())
			hasQUIC := s.connLimiter.hasQUIC()
			if s.checkProbes(hasQUIC, load, counts); !hasQUIC || !counts {
				continue
			}
			var measured []time.Duration
			for _, c := range s.connections() {
				if q, ok := c.Conn.(transport.QUIC); ok && c.path.dead(clock.now, q.ConnectionStats(), backlog, &measured) {
					s.cfg.Log.Warn("connection closed: packets arrive from the client, but it acknowledges none; the network may be dropping large datagrams",
						slog.String("remote", c.RemoteAddr().String()))
					c.close(closePathLost, "path lost")
				}
			}
			backlog = sharedDelay(backlog, measured)
		}
	}
}

// clientPath is a udp.PathWatch that allows for an overloaded broker. Such a broker reads packets seconds late, so it
// sees packets without acknowledgements on a healthy path, while the connection's last round trip is still short.
type clientPath struct {
	watch     udp.PathWatch
	latestRTT time.Duration
	suspected time.Time // since when watch has reported a failure; zero if it does not
}

// dead is like udp.PathWatch.Dead, but waits several times the backlog longer. It appends a new round trip to measured.
func (p *clientPath) dead(now time.Time, stats quic.ConnectionStats, backlog time.Duration, measured *[]time.Duration) bool {
	if stats.LatestRTT != p.latestRTT {
		p.latestRTT, *measured = stats.LatestRTT, append(*measured, stats.LatestRTT)
	}
	if !p.watch.Dead(now, stats) {
		p.suspected = time.Time{}
		return false
	}
	if p.suspected.IsZero() {
		p.suspected = now
	}
	return now.Sub(p.suspected) >= min(minSilenceRTTs*backlog, wire.MaxProbeInterval).Truncate(udp.PathWatchInterval)
}

// sharedDelay estimates the delay that all connections have in common, from the previous estimate and the round trips
// measured since then. It sorts measured.
func sharedDelay(previous time.Duration, measured []time.Duration) time.Duration {
	decayed := previous * 3 / 4
	if len(measured) < minBurst {
		return decayed
	}
	slices.Sort(measured)
	return max(decayed, measured[len(measured)/2])
}
