package server

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/udp"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

const (
	// probeBudget is the number of probes per second that all idle clients together should send.
	probeBudget = 100
	// maxAnnouncements limits the connections that one sweep notifies of a new interval.
	maxAnnouncements = 500
	// Announcements pause for growthPause sweeps after the connections have grown by more than 1/growthShare and
	// minGrowth in one. They would compete with the handshakes, and soon be outdated.
	growthShare, minGrowth, growthPause = 50, 200, 3
	// Computing the redial spread visits every connection. While their number is steady, it skips one sweep for every
	// spreadConnsPerSweep connections, up to maxSpreadAge sweeps.
	spreadConnsPerSweep, maxSpreadAge = 1000, 10
	// minSilenceRTTs is the least silence, in round trips, after which a client counts as unresponsive.
	minSilenceRTTs = 8
	// closeUnresponsive is the code with which the server closes a connection whose probes have stopped.
	closeUnresponsive = 5
)

// probeInterval returns the interval at which conns connections stay within probeBudget. It changes in doubling steps,
// and falls below current only with a quarter of the budget to spare, because each change is sent to every client.
func probeInterval(conns int, current time.Duration) time.Duration {
	step := func(needed time.Duration) time.Duration {
		d := wire.MinProbeInterval
		for d < min(needed, wire.MaxProbeInterval) {
			d *= 2
		}
		return min(d, wire.MaxProbeInterval)
	}
	needed := time.Duration(conns) * time.Second / probeBudget
	return min(max(current, step(needed)), step(needed*4/3))
}

// keepAliveAfter returns the time after which the server pings a client that should have sent a probe.
func keepAliveAfter(interval time.Duration) time.Duration { return interval * 26 / 25 }

// missedProbesTimeout returns how long a client may be silent: three probes and a margin, which is 5 s at the least.
func missedProbesTimeout(interval time.Duration) time.Duration {
	return 3*max(interval, wire.MinProbeInterval) + 1100*time.Millisecond
}

// probeSchedule assigns probe intervals and redial spreads to the connections whose clients ask for an interval.
type probeSchedule struct {
	longest   time.Duration          // the longest interval that precedes the server's own keep-alive
	clients   func() []*service.Conn // the connections of all protocols
	fixedCost time.Duration          // Tuning.RedialCost

	mu        sync.Mutex // guards the fields below and those of each probeState
	interval  time.Duration
	conns     map[*connection]*probeState
	swept     int // the number of connections at the last sweep
	paused    int // the number of sweeps until announcements continue
	meter     costMeter
	visited   int // the number of clients when spread was computed
	spread    time.Duration
	spreadAge int  // the number of sweeps since spread was computed
	stopping  bool // see beginShutdown
	// settled is set while every connection knows the interval and the spread. Only QUIC connections then need a sweep.
	settled bool
}

// probeState has everything that a sweep reads, because following a connection's pointers misses the CPU cache.
type probeState struct {
	quic             *quic.Conn // nil for TCP
	wanted, assigned time.Duration
	spread           time.Duration // the redial spread that the client knows
	announcing       bool
	received         uint64        // the packets received at the last sweep; QUIC only
	silentFor        time.Duration // on the ownClock
}

func newProbeSchedule(idleTimeout time.Duration) *probeSchedule {
	return &probeSchedule{longest: idleTimeout / 3 * 25 / 26, conns: map[*connection]*probeState{}, meter: newCostMeter()}
}

// intervalFor returns the interval that a connection should use now. The caller holds mu.
func (p *probeSchedule) intervalFor(st *probeState) time.Duration {
	return max(min(max(p.interval, st.wanted), p.longest, wire.MaxProbeInterval), time.Millisecond)
}

// AssignProbeInterval implements native.ProbeScheduler. Only a connection's first call changes its interval.
func (c *connection) AssignProbeInterval(wanted time.Duration) *wire.ProbeInterval {
	p := c.srv.probes
	p.mu.Lock()
	st := p.conns[c]
	if st == nil {
		st = &probeState{wanted: wanted, spread: p.spread}
		if q, ok := c.Conn.(transport.QUIC); ok {
			st.quic = q.Conn
		}
		p.conns[c], p.settled = st, false
		p.interval = probeInterval(len(p.conns), p.interval)
		st.assigned = p.intervalFor(st)
	}
	assigned, spread := st.assigned, st.spread
	p.mu.Unlock()
	c.expectProbes(assigned)
	return announcement(assigned, spread)
}

// remove forgets a connection whose sessions have ended.
func (p *probeSchedule) remove(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

func announcement(interval, spread time.Duration) *wire.ProbeInterval {
	return &wire.ProbeInterval{IntervalMS: uint32(interval.Milliseconds()), RedialSpreadMS: uint32(spread.Milliseconds())}
}

// expectProbes lengthens a TCP connection's idle timeout to six intervals, unless the timeout is configured. A client that
// receives records does not probe, so it sends a heartbeat after three, and its next probe precedes the server's ping.
// quic-go fixes the keep-alive at the handshake, so quicConfig allows for the longest interval.
func (c *connection) expectProbes(interval time.Duration) {
	if link, ok := c.Conn.(*tcpmux.Conn); ok && c.srv.cfg.longIdleTimeout > c.srv.cfg.IdleTimeout {
		step := keepAliveAfter(interval)
		link.ExtendIdleTimeout(3*step, 4*step, 6*step)
	}
}

// sweep returns the QUIC connections whose probes have stopped, and the connections that need a new interval or
// spread. Call it with the results of every ownClock.tick.
func (p *probeSchedule) sweep(hasQUIC bool, load cpuLoad, counts bool) (silent, outdated []*connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	interval, spread := p.interval, p.spread
	p.interval = probeInterval(len(p.conns), p.interval)
	p.paused = max(p.paused-1, 0)
	if len(p.conns)-p.swept > max(minGrowth, p.swept/growthShare) {
		p.paused = growthPause
	}
	p.swept = len(p.conns)
	p.meter.sampleLoad(load)
	p.meter.sample(time.Now())
	if p.spreadAge++; !p.stopping && (p.paused > 0 || p.spreadAge > min(p.visited/spreadConnsPerSweep, maxSpreadAge)) {
		p.spread, p.spreadAge = p.currentSpread(), 0
	}
	if p.settled && p.interval == interval && p.spread == spread && !hasQUIC {
		return nil, nil
	}
	p.settled = true
	for c, st := range p.conns {
		known := st.assigned == p.intervalFor(st) && !spreadOutdated(st.spread, p.spread)
		p.settled = p.settled && known && !st.announcing
		timeout := missedProbesTimeout(st.assigned)
		if st.quic != nil {
			stats := st.quic.ConnectionStats()
			timeout = max(timeout, minSilenceRTTs*stats.SmoothedRTT)
			if counts {
				st.silentFor += udp.PathWatchInterval
			}
			if stats.PacketsReceived != st.received {
				st.received, st.silentFor = stats.PacketsReceived, 0
			}
		}
		switch {
		case st.silentFor >= timeout:
			silent = append(silent, c)
		case p.paused > 0 || p.stopping || st.announcing || len(outdated) == maxAnnouncements:
		case !known:
			st.announcing = true
			outdated = append(outdated, c)
		}
	}
	return silent, outdated
}

// checkProbes closes the connections whose probes have stopped, and announces a changed interval.
func (s *Server) checkProbes(hasQUIC bool, load cpuLoad, counts bool) {
	silent, outdated := s.probes.sweep(hasQUIC, load, counts)
	for _, c := range silent {
		s.cfg.Log.Debug("connection closed: the client's probes have stopped", slog.String("remote", c.RemoteAddr().String()))
		c.close(closeUnresponsive, "no probe received")
	}
	for _, c := range outdated {
		s.tasks.Go(c.announce)
	}
}

// announce sends the current interval and spread to the client. After a failure, a later sweep tries again.
func (c *connection) announce() {
	p := c.srv.probes
	p.mu.Lock()
	st := p.conns[c]
	if st == nil {
		p.mu.Unlock()
		return
	}
	interval, spread := p.intervalFor(st), p.spread
	p.mu.Unlock()

	c.expectProbes(interval)
	sent := c.sendOnNewStream(announcement(interval, spread)) == nil
	p.mu.Lock()
	defer p.mu.Unlock()
	st.announcing = false
	if sent {
		st.assigned, st.spread, st.silentFor = interval, spread, 0
	}
}

func (c *connection) sendOnNewStream(m wire.Message) error {
	deadline := time.Now().Add(c.srv.cfg.EventStreamWait)
	ctx, cancel := context.WithDeadline(c.Context(), deadline)
	defer cancel()
	out, err := c.OpenUniStream(ctx)
	if err != nil {
		return err
	}
	_ = out.SetWriteDeadline(deadline) // SetWriteDeadline never fails on either transport
	if _, err := out.Write(wire.AppendMessage(nil, m)); err != nil {
		out.CancelWrite(0)
		return err
	}
	_ = out.Close() // fails if the client has already read the message and cancelled the stream
	return nil
}
