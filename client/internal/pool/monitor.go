package pool

import (
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// monitor closes a connection on which requests would otherwise hang. It does so if the broker's packets arrive but the
// client's packets are lost, or if the broker is unresponsive and another broker is known.
func (p *Pool[C]) monitor(cn *Conn) {
	var path udp.PathWatch
	p.monitorPathOnly(cn, &path)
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
						cn.Close(reasonPathLost)
					}
				}
			}
			if silence.sampleUnresponsive(now, stats, p.cfg.SilenceTimeout) && !p.OnlyBroker(cn.Addr) {
				cn.Close("broker is unresponsive")
			}
			link, isQUIC := cn.Link.(transport.QUIC)
			if isQUIC && silence.shouldCheckPort(stats) && !p.OnlyBroker(cn.Addr) &&
				dialer.PortClosed(link.Context(), p.cfg.Network, link.RemoteAddr().String()) && link.ConnectionStats().PacketsReceived == stats.PacketsReceived {
				cn.Close("broker's port is closed")
			}
			if isQUIC && pause.shouldProbe(stats.PacketsReceived) && p.canMoveSubscribers(cn) && sendProbe(link) {
				silence.awaitingAck = true
			}
		}
	}
}

// monitorPathOnly checks only the network path, until another broker is known or the connection closes. Detecting an
// unresponsive broker takes ten wake-ups a second, and is useless without another broker to fail over to.
func (p *Pool[C]) monitorPathOnly(cn *Conn, path *udp.PathWatch) {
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
				cn.Close(reasonPathLost)
			}
		}
	}
}

const reasonPathLost = "network path to the broker lost"

const (
	// silenceInterval is how often a connection's counters are sampled.
	silenceInterval = 100 * time.Millisecond
	// ackTail is the time after a received packet in which sent packets are assumed to be only acknowledgements. Packets
	// sent later require an acknowledgement from the broker.
	ackTail = 50 * time.Millisecond
	// minSilenceRTTs is the minimum timeout in round trips, so that a distant broker does not count as unresponsive.
	minSilenceRTTs = 8
	// minUnackedPackets is how many packets must be unacknowledged before a broker counts as unresponsive.
	minUnackedPackets = 3
	// maxSilenceStep limits the time that one sample adds to the wait. A longer interval means that this process was paused,
	// and the broker's packets may be waiting in the socket.
	maxSilenceStep = 3 * silenceInterval
)

// silenceDetector detects a broker that no longer acknowledges packets. It is much faster than the idle timeout,
// because a live broker acknowledges within a round trip even under load. It serves one connection and is not safe for
// concurrent use. The zero value is ready to use.
type silenceDetector struct {
	received      uint64        // PacketsReceived at the last sample
	lastReceived  time.Time     // when received last changed
	sent          uint64        // PacketsSent up to ackTail after lastReceived
	awaitingAck   bool          // a packet that needs an acknowledgement was sent after ackTail
	lastSample    time.Time     // the time of the last sample
	waited        time.Duration // time spent with awaitingAck set
	waitedAtCheck time.Duration // the value of waited at the last port check
}

// shouldCheckPort reports whether to check the broker's port. Call it after sampleUnresponsive.
func (w *silenceDetector) shouldCheckPort(s quic.ConnectionStats) bool {
	// Require two packets: a single one may be a delayed acknowledgement, which needs no response, whereas QUIC
	// retransmits an unacknowledged packet.
	if s.PacketsSent < w.sent+2 || w.waited < max(dialer.PortCheckAfter/2, 2*s.SmoothedRTT, 2*w.waitedAtCheck) { // ticks can be early
		return false
	}
	w.waitedAtCheck = w.waited
	return true
}

// sampleUnresponsive records a sample of the connection's counters and reports whether the broker has timed out.
func (w *silenceDetector) sampleUnresponsive(now time.Time, s quic.ConnectionStats, timeout time.Duration) bool {
	step := min(now.Sub(w.lastSample), maxSilenceStep)
	w.lastSample = now
	switch {
	case w.lastReceived.IsZero() || s.PacketsReceived != w.received:
		*w = silenceDetector{received: s.PacketsReceived, lastReceived: now, sent: s.PacketsSent, lastSample: now}
		return false
	case now.Sub(w.lastReceived) < ackTail:
		w.sent = s.PacketsSent
		return false
	case !w.awaitingAck:
		w.awaitingAck = s.PacketsSent > w.sent
		return false
	}
	w.waited += step
	return w.waited >= max(timeout, minSilenceRTTs*s.SmoothedRTT) && s.PacketsSent >= w.sent+minUnackedPackets
}

// pauseDetector detects an unusually long pause in received packets. A subscriber sends only acknowledgements, so
// without a probe it would not test its broker until the next keep-alive. Steady traffic of any rate causes no probes.
// Durations are counted in calls to shouldProbe.
type pauseDetector struct {
	received    uint64
	length      int // length of the current pause
	usualLength int // decaying maximum of earlier pauses
}

// shouldProbe records a sample and reports whether to send a probe. It returns true at most once per pause.
func (w *pauseDetector) shouldProbe(received uint64) bool {
	if received != w.received {
		*w = pauseDetector{received: received, usualLength: max(w.length, w.usualLength*3/4)}
		return false
	}
	w.length++
	return w.length == 2*(w.usualLength+1)
}

// sendProbe makes the broker acknowledge a packet. It opens an empty stream, because quic-go has no API to send a PING.
func sendProbe(link transport.QUIC) (sent bool) {
	s, err := link.Conn.OpenStream()
	if err != nil {
		return false
	}
	s.CancelRead(0)
	return s.Close() == nil
}
