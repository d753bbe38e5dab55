package pool

import (
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/dialer"
)

const minProbeInterval, maxProbeInterval = wire.MinProbeInterval, wire.MaxProbeInterval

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

// expectAck starts the wait for the response to a probe. The counters are those from before the probe.
func (w *silenceDetector) expectAck(s quic.ConnectionStats) {
	w.sent, w.awaitingAck, w.waited, w.waitedAtCheck = s.PacketsSent, true, 0, 0
}

// retransmitting reports whether a packet is unacknowledged. It requires two packets: a single one may be a delayed
// acknowledgement, which needs no response, whereas QUIC retransmits an unacknowledged packet.
func (w *silenceDetector) retransmitting(s quic.ConnectionStats) bool {
	return s.PacketsSent >= w.sent+2
}

// shouldCheckPort reports whether to check the broker's port. Call it after sampleUnresponsive.
func (w *silenceDetector) shouldCheckPort(s quic.ConnectionStats) bool {
	if !w.retransmitting(s) || w.waited < max(dialer.PortCheckAfter/2, 2*s.SmoothedRTT, 2*w.waitedAtCheck) { // ticks can be early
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

// pauseDetector detects an unusually long pause in a connection's records. A subscriber sends only acknowledgements, so
// without a probe it would not test its broker until the next keep-alive. Steady traffic of any rate causes no probes.
type pauseDetector struct {
	last      time.Time     // when records last arrived
	usual     time.Duration // decaying maximum of earlier pauses
	decayedAt time.Time
}

// record notes the arrival of records. A pause counts as at most the probe interval.
//
// If the broker has lengthened that interval, it has many clients, and irregular records must not make them all probe.
// The usual pause then decays slowly, unless a much shorter one shows that the traffic has changed.
func (w *pauseDetector) record(now time.Time, interval time.Duration) {
	pause := min(now.Sub(w.last), interval)
	if now.Sub(w.decayedAt) >= silenceInterval {
		if w.decayedAt = now; interval > minProbeInterval && pause > w.usual/64 {
			w.usual -= w.usual / 16
		} else {
			w.usual = (w.usual * 3 / 4).Truncate(silenceInterval)
		}
	}
	if !w.last.IsZero() {
		w.usual = max(w.usual, (pause - silenceInterval).Truncate(silenceInterval))
	}
	w.last = now
}

// probeAt returns the time at which the current pause is unusually long, and at least minPause.
func (w *pauseDetector) probeAt(minPause time.Duration) time.Time {
	return w.last.Add(max(2*(w.usual+silenceInterval), minPause))
}

// probeSlot is the spacing of the wall-clock times at which long intervals end. Waking an idle broker costs several times
// as much as a probe, so the probes of a slot share one wake-up, as far as the clients' clocks agree.
const probeSlot = 250 * time.Millisecond

// probePlan decides when an idle connection needs a probe.
type probePlan struct {
	heard     time.Time // the earliest time at which the broker's last packet can have arrived
	lastProbe time.Time
	// jitter, from 0 to 1, shortens a long interval by up to a fifth, which spreads clients over the slots.
	jitter float64
}

// next returns the time of the next probe. After a publish, the intervals start at the minimum and double.
func (p *probePlan) next(u *usage, interval, minPause time.Duration) time.Time {
	if u.resumedAt.After(p.lastProbe) {
		return u.resumedAt
	}
	wait := interval - time.Duration(p.jitter*float64(interval/5))
	if !u.lastPublish.IsZero() {
		wait = min(wait, p.heard.Sub(u.lastPublish))
	}
	at := p.heard.Add(max(wait, min(interval, minProbeInterval)))
	if paused, ok := p.afterPause(u, minPause); ok && paused.Before(at) {
		at, wait = paused, paused.Sub(u.records.last)
	}
	if wait >= minProbeInterval+probeSlot {
		at = at.Add(-time.Duration(at.UnixNano()) % probeSlot) // Truncate would drop the monotonic reading
	}
	return at
}

// afterPause returns when to probe because records have stopped. ok is false if this pause has had its probe.
func (p *probePlan) afterPause(u *usage, minPause time.Duration) (at time.Time, ok bool) {
	return u.records.probeAt(minPause), !u.records.last.IsZero() && !u.records.last.Before(p.lastProbe)
}
