//go:build chaos

package chaoskit

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit/simcluster"
)

// Simulation is the part of a cluster that exists only in simulated time.
type Simulation struct {
	*simcluster.Cluster

	rng  *rand.Rand
	wake atomic.Pointer[chan struct{}] // closed to end the pauses of all workloads

	SteppedClocks sync.Map // ids of the brokers whose clocks a test has stepped
}

// NewSimulation returns a simulated cluster without brokers.
func NewSimulation(t *testing.T, rng *rand.Rand) *Cluster {
	t.Helper()
	sim := simcluster.New(t, rng.Uint64())
	c := &Cluster{T: t, Token: sim.Token, CAFile: sim.CAFile, Sim: &Simulation{Cluster: sim, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}}
	c.Sim.wake.Store(new(make(chan struct{})))
	return c
}

// Pause waits for the next multiple of interval, so that the requests of different workloads overlap. It reports whether
// ctx is still active.
func (c *Cluster) Pause(ctx context.Context, interval time.Duration) bool {
	var wake chan struct{}
	if c.Sim != nil {
		wake = *c.Sim.wake.Load()
	}
	select {
	case <-time.After(time.Until(time.Now().Truncate(interval).Add(interval))):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// interval returns the pause of a workload that runs both in real and in simulated time.
func (c *Cluster) interval(inRealTime time.Duration) time.Duration {
	if c.Sim != nil {
		return 4 * inRealTime
	}
	return inRealTime
}

// WakeWorkloads ends all pauses, and returns while the resulting requests are in flight. A simulated request takes about
// a millisecond, so a fault would otherwise rarely interrupt one. It does nothing in real time.
func (c *Cluster) WakeWorkloads() {
	if c.Sim != nil {
		close(*c.Sim.wake.Swap(new(make(chan struct{}))))
		time.Sleep(time.Duration(c.Sim.rng.Int64N(int64(time.Millisecond))))
	}
}
