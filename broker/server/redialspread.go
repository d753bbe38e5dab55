package server

import (
	"cmp"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

// tcpRedialCost and quicRedialCost are the time on one core that is reserved for a handshake, an authentication and a
// subscription. They include a margin for garbage collection, because a backlog makes each handshake cost more.
const tcpRedialCost, quicRedialCost = time.Millisecond, 2 * time.Millisecond

// minRedialSpread is the spread up to which all subscribers reconnect at once.
const minRedialSpread = 500 * time.Millisecond

// redialCost returns what the connection adds to the spread, if the given number of cores compute handshakes.
func (c *connection) redialCost(cores int) time.Duration {
	if c.native.Subscriptions() == 0 {
		return 0
	}
	cost := tcpRedialCost
	if _, ok := c.Conn.(transport.QUIC); ok {
		cost = quicRedialCost
	}
	return cmp.Or(c.srv.cfg.Tuning.RedialCost, cost/time.Duration(cores))
}

// spreadOutdated reports whether two spreads differ by more than a third of the larger.
func spreadOutdated(assigned, current time.Duration) bool {
	assigned, current = max(assigned, minRedialSpread), max(current, minRedialSpread)
	return 3*(assigned-current).Abs() > max(assigned, current)
}

// currentSpread returns the time over which the current subscribers should reconnect. The caller holds mu.
func (p *probeSchedule) currentSpread() time.Duration {
	var spread time.Duration
	cores := handshakeTurns()
	for c := range p.conns {
		spread += c.redialCost(cores)
	}
	if spread <= minRedialSpread {
		return 0
	}
	return min(spread, wire.MaxRedialSpread).Round(time.Millisecond)
}

// beginShutdown ends the announcements, and fixes the spread that closed connections receive. That is 0 while the
// broker closes them gradually.
func (p *probeSchedule) beginShutdown(gradual bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopping, p.spread = true, 0
	if !gradual {
		p.spread = p.currentSpread()
	}
}

// finalSpread returns the spread for a client of a stopping broker. ok is false if the client needs none.
func (c *connection) finalSpread() (spread time.Duration, ok bool) {
	p := c.srv.probes
	p.mu.Lock()
	defer p.mu.Unlock()
	st := p.conns[c]
	return p.spread, p.stopping && st != nil && max(st.spread, p.spread) > 0
}

func (c *connection) shutdownReason() string {
	if spread, ok := c.finalSpread(); ok {
		return transport.ShutdownReasonWithSpread(spread)
	}
	return transport.ShutdownReason
}

// ClosesWithSpread implements native.ProbeScheduler.
func (c *connection) ClosesWithSpread() bool {
	spread, ok := c.finalSpread()
	return ok && spread > 0
}
