package tcpmux

import (
	"github.com/quic-go/quic-go"
)

// checkIdle pings a peer that has sent nothing for KeepAlive, and closes the connection after IdleTimeout. TCP
// keep-alive does not suffice, because a proxy or the kernel of a frozen process responds to keep-alive probes.
func (c *Conn) checkIdle() {
	idle := c.socket.since(&c.socket.lastRead)
	if idle >= c.cfg.IdleTimeout {
		c.fail(&quic.IdleTimeoutError{}, nil)
		c.socket.expireAfter(0)
		return
	}
	next := c.cfg.KeepAlive - idle
	if next <= 0 {
		c.sendLiveness(framePing)
		next = c.cfg.KeepAlive
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.idleTimer.Reset(min(next, c.cfg.IdleTimeout-idle))
	}
}

// sendLiveness sends a PING or PONG, unless the socket has unsent bytes. Those prove liveness when they arrive.
func (c *Conn) sendLiveness(typ frameType) {
	if !c.socket.congested.Load() {
		c.mu.Lock()
		c.enqueue(typ, 0, 0)
		c.unlockAndFlush()
	}
}

// Probe pings the peer if nothing has arrived since the last write, or if there is a backlog. It returns the counters
// that detect an unresponsive peer: PacketsSent counts these pings, and PacketsReceived counts socket reads.
func (c *Conn) Probe() quic.ConnectionStats {
	s := c.socket
	if s.lastWrite.Load() > s.lastRead.Load() || s.congested.Load() {
		c.pings.Add(1)
		c.sendLiveness(framePing)
	}
	return quic.ConnectionStats{PacketsSent: c.pings.Load(), PacketsReceived: s.reads.Load(), SmoothedRTT: c.rtt}
}
