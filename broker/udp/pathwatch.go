package udp

import (
	"time"

	"github.com/quic-go/quic-go"
)

const (
	// PathWatchInterval is the intended interval between calls to PathWatch.Dead.
	PathWatchInterval = time.Second
	// A path is dead after no acknowledgement for pathTimeout or pathTimeoutRTTs round trips, whichever is longer.
	pathTimeout     = 3 * time.Second
	pathTimeoutRTTs = 8
	// minUnackedBytes is how much must be sent before PathWatch expects an ACK: two full packets. A smaller amount may
	// consist of ACK-only packets, which the peer does not acknowledge.
	minUnackedBytes = 2 * 1280
	// outageChecks is the number of consecutive checks without a received packet that suggests an outage in both directions.
	outageChecks = 2
)

// PathWatch detects a path that drops a connection's outgoing packets while incoming packets still arrive. That happens
// when the path's MTU falls below the discovered size or one direction is cut. quic-go never lowers its packet size,
// and does not time out while it receives packets, so writes would block forever. A new connection discovers the MTU
// again.
//
// The zero value is ready for use. A PathWatch serves one connection and is not safe for concurrent use.
type PathWatch struct {
	started          bool
	rtt              [3]time.Duration // latest RTT, smoothed RTT and deviation; a change shows that an ACK arrived
	sentAtLastAck    uint64           // bytes sent when rtt last changed
	ackDueSince      time.Time        // time of the last check at which no acknowledgement was due
	receivedBaseline uint64           // packets received when an acknowledgement first became due
	hasBaseline      bool             // whether receivedBaseline has been recorded
	received         uint64           // packets received at the last check
	quietChecks      int              // consecutive checks without a received packet
	restarted        bool             // whether the timeout has been restarted after an outage
}

// AckDue reports whether the last call to Dead found unacknowledged data.
func (w *PathWatch) AckDue() bool { return w.hasBaseline }

// Dead reports whether the connection's statistics show a failed path. Call it about every PathWatchInterval.
func (w *PathWatch) Dead(now time.Time, s quic.ConnectionStats) bool {
	rtt := [3]time.Duration{s.LatestRTT, s.SmoothedRTT, s.MeanDeviation}
	if !w.started || rtt != w.rtt {
		*w = PathWatch{started: true, rtt: rtt, ackDueSince: now, sentAtLastAck: s.BytesSent, received: s.PacketsReceived}
		return false
	}
	outageEnded := w.quietChecks >= outageChecks && s.PacketsReceived != w.received
	if w.quietChecks++; s.PacketsReceived != w.received {
		w.received, w.quietChecks = s.PacketsReceived, 0
	}
	if s.BytesSent < w.sentAtLastAck+minUnackedBytes { // no ACK is due yet, so restart the timeout
		w.ackDueSince = now
		return false
	}
	if outageEnded && !w.restarted {
		// Retransmissions have backed off during the outage, so the next one may be as far away as the outage was long.
		w.restarted, w.ackDueSince = true, now.Add(PathWatchInterval)
	}
	if !w.hasBaseline {
		// On a working path, any packet that the peer sends from now on acknowledges the earlier data.
		w.hasBaseline, w.receivedBaseline = true, s.PacketsReceived
		return false
	}
	return now.Sub(w.ackDueSince) >= max(pathTimeout, pathTimeoutRTTs*s.SmoothedRTT) && s.PacketsReceived > w.receivedBaseline
}
