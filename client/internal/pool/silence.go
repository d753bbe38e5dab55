package pool

import (
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport"
)

const (
	// silenceInterval is how often a silenceWatch looks.
	silenceInterval = 100 * time.Millisecond
	// ackTail is how long after a packet it may still be acknowledged. What is sent later wants an acknowledgement itself.
	ackTail = 50 * time.Millisecond
	// silenceTrips is what the timeout is at least, in round trips: a far broker is not a silent one.
	silenceTrips = 8
	// silenceProbes is how many packets have to stay unanswered.
	silenceProbes = 3
	// silenceStep is what counts of the time between two looks at most. When there is more, this process was held up
	// itself, and the answers may lie in its socket.
	silenceStep = 3 * silenceInterval
)

// silenceWatch notices that a broker answers nothing any more, not even with the acknowledgements of packets that QUIC itself
// owes: long before the idle timeout, as a live broker acknowledges within a round trip whatever else it is doing. It is
// for one connection and one goroutine; the zero value is ready.
type silenceWatch struct {
	received uint64        // packets
	heard    time.Time     // when that changed last
	sent     uint64        // packets that want no acknowledgement, or whose acknowledgement may still be on its way
	asked    bool          // more than that was sent
	looked   time.Time     // the last time
	waited   time.Duration // since it was asked
	checked  time.Duration // waited, when suspect last returned true
}

// suspect reports whether to check the broker's port. Call it after dead.
func (w *silenceWatch) suspect(s quic.ConnectionStats) bool {
	// One packet may be a delayed acknowledgement, which needs no response. QUIC repeats a packet that does.
	if s.PacketsSent < w.sent+2 || w.waited < max(dialer.PortCheckAfter/2, 2*s.SmoothedRTT, 2*w.checked) { // ticks can be early
		return false
	}
	w.checked = w.waited
	return true
}

// dead looks at the connection's counters.
func (w *silenceWatch) dead(now time.Time, s quic.ConnectionStats, timeout time.Duration) bool {
	step := min(now.Sub(w.looked), silenceStep)
	w.looked = now
	switch {
	case w.heard.IsZero() || s.PacketsReceived != w.received:
		*w = silenceWatch{received: s.PacketsReceived, heard: now, sent: s.PacketsSent, looked: now}
		return false
	case now.Sub(w.heard) < ackTail:
		w.sent = s.PacketsSent
		return false
	case !w.asked:
		w.asked = s.PacketsSent > w.sent
		return false
	}
	w.waited += step
	return w.waited >= max(timeout, silenceTrips*s.SmoothedRTT) && s.PacketsSent >= w.sent+silenceProbes
}

// pauseWatch detects an unusually long pause in received packets. A subscriber sends only acknowledgements, so without
// a probe it would not test its broker until the next keep-alive. Steady traffic of any rate causes no probes. Durations
// are counted in calls to unusual.
type pauseWatch struct {
	received uint64
	length   int // of the current pause
	usual    int // decaying maximum of earlier pauses
}

// unusual returns true at most once per pause.
func (w *pauseWatch) unusual(received uint64) bool {
	if received != w.received {
		*w = pauseWatch{received: received, usual: max(w.length, w.usual*3/4)}
		return false
	}
	w.length++
	return w.length == 2*(w.usual+1)
}

// sendProbe sends a packet that the broker must acknowledge. quic-go cannot send a PING on request, so it is an empty stream.
func sendProbe(link transport.QUIC) (sent bool) {
	s, err := link.Conn.OpenStream()
	if err != nil {
		return false
	}
	s.CancelRead(0)
	return s.Close() == nil
}
