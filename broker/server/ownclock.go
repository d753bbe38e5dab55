package server

import (
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/internal/base/cputime"
)

const (
	// minLostShare is the share of its time that a broker must lose to count as starved.
	minLostShare = 0.25
	// maxSlowdown limits how much slower an ownClock runs, so that a starved broker still drops dead clients.
	maxSlowdown = 8
	// minSampledCPU is the CPU time between two readings of the run-queue wait, which spares an idle broker their cost.
	minSampledCPU = 20 * time.Millisecond
)

// cpuLoad is the average number of the process's threads that ran, and that waited for a core.
type cpuLoad struct{ running, waiting float64 }

// waitShare returns the share of the demand for CPU that had to wait.
func (l cpuLoad) waitShare() float64 {
	if l.waiting <= 0 {
		return 0
	}
	return l.waiting / (l.running + l.waiting)
}

// lostShare returns the share of the time that the process lost. That is small for a nearly idle process on a busy host,
// and for short waits of many threads.
func (l cpuLoad) lostShare() float64 { return min(l.waiting, l.waitShare()) }

func (l cpuLoad) starved() bool { return l.lostShare() >= minLostShare }

// ownClock measures clients' silence. It omits the time during which the broker was paused or waited for a core, because
// the broker then reads packets late or its socket drops them. Only starved is safe for concurrent use.
type ownClock struct {
	starved atomic.Bool // whether the last sample showed a lack of CPU

	used, waited func() time.Duration // nil in a simulation, which the real process must not affect

	sampledAt                  time.Time
	sampledUsed, sampledWaited time.Duration

	now      time.Time // advances in steps of udp.PathWatchInterval
	progress float64   // the part of the next step that has passed
}

func newOwnClock(measure bool) *ownClock {
	c := &ownClock{now: time.Now(), sampledAt: time.Now()}
	if measure {
		c.used, c.waited = cputime.Used, cputime.Waited
		c.sampledUsed, c.sampledWaited = c.used(), c.waited()
	}
	return c
}

// tick handles a tick of udp.PathWatchInterval that was due at the given time. counts reports whether the clock advanced.
func (c *ownClock) tick(due, now time.Time) (load cpuLoad, counts bool) {
	load = c.sample(now)
	c.starved.Store(load.starved())
	if lost := max(load.lostShare(), float64(now.Sub(due))/float64(udp.PathWatchInterval)); lost >= minLostShare {
		if c.progress += max(1-lost, 1.0/maxSlowdown); c.progress < 1 {
			return load, false
		}
		c.progress--
	}
	c.now = c.now.Add(udp.PathWatchInterval)
	return load, true
}

// sample returns the load since the previous sample, or no load if the process has hardly run since then.
func (c *ownClock) sample(now time.Time) cpuLoad {
	if c.used == nil {
		return cpuLoad{}
	}
	elapsed, used := float64(now.Sub(c.sampledAt)), c.used()
	if elapsed <= 0 || used-c.sampledUsed < minSampledCPU && !c.starved.Load() {
		return cpuLoad{}
	}
	waited := c.waited()
	load := cpuLoad{running: float64(used-c.sampledUsed) / elapsed, waiting: float64(max(waited-c.sampledWaited, 0)) / elapsed}
	c.sampledAt, c.sampledUsed, c.sampledWaited = now, used, waited
	return load
}
