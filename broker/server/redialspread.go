package server

import (
	"time"

	"felix.dev/felix/broker/internal/protocol/httpapi"
	"felix.dev/felix/internal/transport"
)

const (
	// minRedialSpread is the spread up to which all subscribers reconnect at once.
	minRedialSpread = 500 * time.Millisecond
	// harmlessBacklog is the work that may queue up before clients spend much time on retransmissions.
	harmlessBacklog = 3 * time.Second
)

// spreadFor returns the spread for reconnects that keep the broker busy for the given time. Only the work beyond a
// harmless backlog is spread, with a margin, so that a small crowd returns as fast as the broker can serve it.
func spreadFor(work time.Duration) time.Duration { return max(work-harmlessBacklog, 0) * 3 / 2 }

// spreadOutdated reports whether two spreads differ by more than a third of the larger.
func spreadOutdated(assigned, current time.Duration) bool {
	assigned, current = max(assigned, minRedialSpread), max(current, minRedialSpread)
	return 3*(assigned-current).Abs() > max(assigned, current)
}

// currentSpread returns the time over which the current subscribers should reconnect. The caller holds mu.
func (p *probeSchedule) currentSpread() time.Duration {
	conns := p.clients()
	p.visited = len(conns)
	var crowd time.Duration
	for _, conn := range conns {
		c, _ := conn.Transport.(*connection)
		if (p.conns[c] != nil || httpapi.IsWebSocket(conn)) && conn.Consumes() {
			crowd++
		}
	}
	spread := crowd * p.fixedCost
	if p.fixedCost == 0 && crowd >= minBurst {
		spread = spreadFor(time.Duration(float64(crowd*p.meter.cost()) / p.meter.cores(time.Now())))
	}
	if spread <= minRedialSpread {
		return 0
	}
	return min(spread, transport.MaxRedialSpread).Round(time.Millisecond)
}

// CountArrival implements httpapi.RedialPacer.
func (p *probeSchedule) CountArrival() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.meter.arrivals++
}

// RedialSpread implements httpapi.RedialPacer.
func (p *probeSchedule) RedialSpread() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spread
}

// beginShutdown ends the announcements, and fixes the spread that closed connections receive. That is 0 while the
// broker closes them gradually.
func (p *probeSchedule) beginShutdown(gradual bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopping, p.spread = true, 0
	if !gradual {
		p.meter.sample(time.Now())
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
