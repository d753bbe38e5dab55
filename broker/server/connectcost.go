package server

import (
	"crypto/ecdh"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/internal/base/cputime"
)

const (
	// minBurst is the least number of new connections between two samples that counts as a burst.
	minBurst = 32
	// costHistory is the number of connections that the average cost represents at most.
	costHistory = 4096
	// exchangesPerConnect is roughly how many P-256 key exchanges take as much CPU time as one new connection.
	exchangesPerConnect = 24
	// maxCostDeviation is the factor by which the measured cost may differ from the estimate. It limits the effect of
	// other work that starts or ends during a burst.
	maxCostDeviation = 3
	// quotaRefresh is how often the CPU quota is read, because a running container can be resized.
	quotaRefresh = 30 * time.Second
)

// costMeter measures the CPU time that a client's handshake, authentication and subscription take. It divides the
// process's additional CPU time during bursts of new connections by their number, so the result includes the kernel,
// garbage collection and the mix of transports. It is not safe for concurrent use.
type costMeter struct {
	cpuTime   func() time.Duration
	estimate  func() time.Duration // the cost until a burst has been measured
	readQuota func() float64

	quota   float64 // in cores
	quotaAt time.Time

	sampledAt  time.Time
	sampledCPU time.Duration
	arrivals   int     // connections that have authenticated since the last sample
	background float64 // cores that other work used before the burst

	average time.Duration
	weight  int // the number of connections that average represents

	// shortfall is the average share of the turns' cores that other processes or a quota withheld while connections
	// arrived. shortfallWeight is the number of connections that it represents.
	shortfall       float64
	shortfallWeight int
}

func newCostMeter() costMeter {
	return costMeter{
		cpuTime: cputime.Used, estimate: sync.OnceValue(estimateConnectCost), readQuota: cputime.Quota,
		sampledAt: time.Now(), sampledCPU: cputime.Used(),
	}
}

// estimateConnectCost derives the cost from this host's speed. The fastest of several runs excludes preemptions.
// In simulated time the result is 0, which keeps real CPU time from affecting a simulation.
func estimateConnectCost() time.Duration {
	var took [8]time.Duration
	for i := range took {
		began := time.Now()
		if key, err := ecdh.P256().GenerateKey(rand.Reader); err == nil {
			_, _ = key.ECDH(key.PublicKey()) // only the duration matters
		}
		took[i] = time.Since(began)
	}
	return exchangesPerConnect * slices.Min(took[:])
}

// sample attributes the CPU time since the previous call to new connections or to other work.
func (m *costMeter) sample(now time.Time) {
	elapsed, cpu := now.Sub(m.sampledAt), m.cpuTime()
	if elapsed <= 0 || cpu == 0 {
		return
	}
	n, used, other := m.arrivals, cpu-m.sampledCPU, time.Duration(m.background*float64(elapsed))
	m.sampledAt, m.sampledCPU, m.arrivals = now, cpu, 0
	switch {
	case n < minBurst:
		m.background = float64(max(used-time.Duration(n)*m.average, 0)) / float64(elapsed)
	case time.Duration(n)*m.estimate() >= other: // otherwise variations of the other work would dominate
		m.average = (time.Duration(m.weight)*m.average + max(used-other, 0)) / time.Duration(m.weight+n)
		m.weight = min(m.weight+n, costHistory)
	}
}

// sampleLoad records how much CPU was available to the latest arrivals. Call it before sample.
func (m *costMeter) sampleLoad(load cpuLoad) {
	if m.arrivals == 0 {
		return
	}
	var shortfall float64
	if load.starved() {
		// The process's threads also wait for each other, so the cores that it did use are a lower limit.
		shortfall = max(min(load.waitShare(), 1-load.running/float64(handshakeTurns())), 0)
	}
	m.shortfall += (shortfall - m.shortfall) * float64(m.arrivals) / float64(m.shortfallWeight+m.arrivals)
	m.shortfallWeight = min(m.shortfallWeight+m.arrivals, costHistory)
}

// cost returns the CPU time of one new connection.
func (m *costMeter) cost() time.Duration {
	estimate := m.estimate()
	if m.weight == 0 {
		return estimate
	}
	return min(max(m.average, estimate/maxCostDeviation), estimate*maxCostDeviation)
}

// cores returns the CPU that is available for new connections. GOMAXPROCS, from which the turns are derived, follows a
// CPU quota only down to two cores.
func (m *costMeter) cores(now time.Time) float64 {
	if m.quotaAt.IsZero() || now.Sub(m.quotaAt) >= quotaRefresh {
		m.quota, m.quotaAt = m.readQuota(), now
	}
	return min(float64(handshakeTurns())*(1-m.shortfall), m.quota)
}
