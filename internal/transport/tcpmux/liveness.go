package tcpmux

import (
	"time"

	"github.com/quic-go/quic-go"
)

// An idle check that is more than lateCheck overdue shows that this process was paused or lacks CPU, so the peer's data
// may be unread. It pings the peer instead of closing the connection, up to maxLateChecks times in a row.
const lateCheck, maxLateChecks = 100 * time.Millisecond, 3

// checkIdle pings a peer that has sent nothing for KeepAlive, and closes the connection after IdleTimeout. TCP
// keep-alive does not suffice, because a proxy or the kernel of a frozen process responds to keep-alive probes.
func (c *Conn) checkIdle() {
	c.mu.Lock()
	keepAlive, timeout := c.cfg.KeepAlive, c.cfg.IdleTimeout
	idle := c.socket.since(&c.socket.lastRead)
	if idle >= min(keepAlive, timeout) && c.socket.age()-c.idleDue > lateCheck && c.lateChecks < maxLateChecks {
		c.lateChecks++
		keepAlive = min(keepAlive, timeout)
		timeout = idle + keepAlive
	} else {
		c.lateChecks = 0
	}
	c.mu.Unlock()
	if idle >= timeout {
		c.fail(&quic.IdleTimeoutError{}, nil)
		c.socket.expireAfter(0)
		return
	}
	next := keepAlive - idle
	if next <= 0 {
		c.sendLiveness(framePing)
		next = keepAlive
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.scheduleIdleCheck(min(next, timeout-idle))
	}
}

// scheduleIdleCheck runs checkIdle after d. The caller holds mu.
func (c *Conn) scheduleIdleCheck(d time.Duration) {
	c.idleDue = c.socket.age() + max(d, 0)
	c.idleTimer.Reset(d)
}

// postponeIdleCheck restarts the idle timer after a PING or PONG. For a peer that probes regularly, the timer then
// never wakes the process.
func (c *Conn) postponeIdleCheck() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.scheduleIdleCheck(min(c.cfg.KeepAlive, c.cfg.IdleTimeout))
	}
}

// ExtendIdleTimeout raises Config.Heartbeat, Config.KeepAlive and Config.IdleTimeout for this connection. The peer learns
// the heartbeat interval with the next write. The values never fall, because that notice can wait behind data.
func (c *Conn) ExtendIdleTimeout(heartbeat, keepAlive, timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || heartbeat <= c.cfg.Heartbeat && keepAlive <= c.cfg.KeepAlive && timeout <= c.cfg.IdleTimeout {
		return
	}
	own := *c.cfg // other connections share the original
	if heartbeat > own.Heartbeat {
		own.Heartbeat = heartbeat
		c.enqueue(framePong, 0, uint32(heartbeat.Milliseconds()))
	}
	own.KeepAlive, own.IdleTimeout = max(own.KeepAlive, keepAlive), max(own.IdleTimeout, timeout)
	c.cfg = &own
	c.scheduleIdleCheck(min(own.KeepAlive, own.IdleTimeout) - c.socket.since(&c.socket.lastRead))
}

// sendLiveness sends a PING or PONG, unless the socket has unsent bytes. Those prove liveness when they arrive.
func (c *Conn) sendLiveness(typ frameType) {
	if !c.socket.congested.Load() {
		c.mu.Lock()
		c.enqueue(typ, 0, 0)
		c.unlockAndFlush()
	}
}

// Ping asks the peer for a response.
func (c *Conn) Ping() {
	c.pings.Add(1)
	c.sendLiveness(framePing)
}

// Probe calls Ping if nothing has arrived since the last write, or if there is a backlog. It returns Stats.
func (c *Conn) Probe() quic.ConnectionStats {
	if s := c.socket; s.lastWrite.Load() > s.lastRead.Load() || s.congested.Load() {
		c.Ping()
	}
	return c.Stats()
}

// Stats returns the counters that detect an unresponsive peer: PacketsSent counts the calls of Ping, and
// PacketsReceived counts socket reads.
func (c *Conn) Stats() quic.ConnectionStats {
	return quic.ConnectionStats{PacketsSent: c.pings.Load(), PacketsReceived: c.socket.reads.Load(), SmoothedRTT: c.rtt}
}
