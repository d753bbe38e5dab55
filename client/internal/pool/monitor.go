package pool

import (
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// monitor closes a connection on which requests would otherwise hang. That is the case if packets arrive from the
// broker but the path no longer delivers the client's, or if the broker is unresponsive and another broker is known.
func (p *Pool[C]) monitor(cn *Conn) {
	var path udp.PathWatch
	p.monitorPath(cn, &path)
	var silence silenceDetector
	var pause pauseDetector
	var lastPathCheck time.Time
	tick := time.NewTicker(silenceInterval)
	defer tick.Stop()
	for {
		select {
		case <-cn.Link.Context().Done():
			return
		case now := <-tick.C:
			var stats quic.ConnectionStats
			switch link := cn.Link.(type) {
			case *tcpmux.Conn:
				stats = link.Probe()
			case transport.QUIC:
				stats = link.ConnectionStats()
				if now.Sub(lastPathCheck) >= udp.PathWatchInterval {
					lastPathCheck = now
					if path.Dead(now, stats) {
						cn.Close(pathLost)
					}
				}
			}
			if silence.unresponsive(now, stats, p.cfg.SilenceTimeout) && !p.OnlyBroker(cn.Addr) {
				cn.Close("broker is unresponsive")
			}
			link, isQUIC := cn.Link.(transport.QUIC)
			if isQUIC && silence.shouldCheckPort(stats) && !p.OnlyBroker(cn.Addr) &&
				dialer.PortClosed(link.Context(), p.cfg.Network, link.RemoteAddr().String()) && link.ConnectionStats().PacketsReceived == stats.PacketsReceived {
				cn.Close("broker's port is closed")
			}
			if isQUIC && pause.unusual(stats.PacketsReceived) && p.canMoveSubscribers(cn) && sendProbe(link) {
				silence.awaitingAck = true
			}
		}
	}
}

// monitorPath checks only the path, until another broker is known or the connection closes. Detecting silence takes ten
// wake-ups a second, and is useless without a broker to fail over to.
func (p *Pool[C]) monitorPath(cn *Conn, path *udp.PathWatch) {
	if !p.OnlyBroker(cn.Addr) {
		return
	}
	var ticks <-chan time.Time
	link, isQUIC := cn.Link.(transport.QUIC)
	if isQUIC {
		tick := time.NewTicker(udp.PathWatchInterval)
		defer tick.Stop()
		ticks = tick.C
	}
	for {
		select {
		case <-cn.Link.Context().Done():
			return
		case <-p.multipleBrokers:
			return
		case now := <-ticks:
			if path.Dead(now, link.ConnectionStats()) {
				cn.Close(pathLost)
			}
		}
	}
}

const pathLost = "network path to the broker lost"
