package simnet

import "time"

// Linux's first retransmission timeouts: for data, in addition to the round trip, and for a connection attempt.
const (
	minRTO = 200 * time.Millisecond
	synRTO = time.Second
)

// EnableRetransmissionBackoff makes TCP data and dials that met a cut link wait for their next retransmission, at
// doubling intervals. By default they continue as soon as the link returns.
func (n *Network) EnableRetransmissionBackoff() { n.applyChange(func() { n.backoff = true }) }

// nextTransmission returns when a segment that was first sent at the given time leaves again. The caller holds mu.
func (n *Network) nextTransmission(sent time.Time, rto time.Duration) time.Time {
	now := time.Now()
	if !n.backoff {
		return now
	}
	for ; sent.Before(now); rto *= 2 {
		sent = sent.Add(rto)
	}
	return sent
}

// updateBackoff delays this end's first undelivered segment if its link has just returned. The caller holds mu.
func (c *conn) updateBackoff() {
	n, wasBlocked := c.host.n, c.wasBlocked
	c.wasBlocked = c.blocked()
	if n.backoff && wasBlocked && !c.wasBlocked && len(c.peer.in) > 0 {
		first, delay := &c.peer.in[0], Latency+n.links[c.outbound()].delay
		first.at = n.nextTransmission(first.at.Add(-delay), minRTO+2*delay).Add(delay)
	}
}
