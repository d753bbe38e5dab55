//go:build chaos

package process

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// trySeeds runs the seed of FELIX_SEED. With CHAOS_FOR it continues with the following seeds, until one fails or a third of
// that real time has passed. Three tests share the time.
func trySeeds(t *testing.T, run func(t *testing.T, rng *rand.Rand)) {
	t.Helper()
	total, err := time.ParseDuration(cmp.Or(os.Getenv("CHAOS_FOR"), "0"))
	if err != nil {
		t.Fatalf("CHAOS_FOR: %v", err)
	}
	deadline := time.Now().Add(total / 3)
	for seed := testkit.Seed(t); ; seed++ {
		passed := t.Run(fmt.Sprintf("FELIX_SEED=%d", seed), func(t *testing.T) { run(t, rand.New(rand.NewPCG(seed, 0))) })
		if !passed || !time.Now().Before(deadline) {
			return
		}
	}
}

// simulateSeeds is like trySeeds, but runs each seed in simulated time.
func simulateSeeds(t *testing.T, run func(t *testing.T, rng *rand.Rand)) {
	t.Helper()
	trySeeds(t, func(t *testing.T, rng *rand.Rand) { testkit.Simulate(t, func(t *testing.T) { run(t, rng) }) })
}

// The streams of a seeded run.
const (
	streamQuorum = "quorum" // one shard
	streamParts  = "parts"  // two shards, retains 1 MiB
	streamOwned  = "owned"  // Durable, so stored on one broker
)

// startWorkload creates the streams and starts publishers and subscribers of every kind.
func startWorkload(c *cluster, rng *rand.Rand) *workload {
	c.t.Helper()
	c.create(streamQuorum, "Quorum")
	c.create(streamParts, "Quorum", func(s *admin.StreamSpec) { s.Shards, s.Retention.MaxBytes = 2, 1<<20 })
	c.create(streamOwned, "Durable")
	w := newWorkload(c)
	w.trims[streamParts] = true
	anybody := func() member { return c.members[rng.IntN(len(c.members))] }
	for _, s := range []struct {
		stream string
		shard  uint32
	}{{streamQuorum, 0}, {streamQuorum, 0}, {streamParts, 0}, {streamParts, 1}, {streamOwned, 0}} {
		w.follow(s.stream, s.shard, anybody())
	}
	idempotent := client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}
	for _, f := range []flow{
		{stream: streamQuorum, how: idempotent, burst: 64},
		{stream: streamQuorum, how: client.PublisherConfig{Idempotent: true}, burst: 1},
		{stream: streamQuorum, how: client.PublisherConfig{MaxBatchRecords: 4}, burst: 16},
		{stream: streamQuorum, how: client.PublisherConfig{AtLeastOnce: true, MaxBatchRecords: 2}, burst: 8},
		{stream: streamParts, how: idempotent, burst: 32, shards: 2},
		{stream: streamOwned, how: idempotent, burst: 16},
		{stream: streamOwned, burst: 1},
	} {
		f.via, f.pause = anybody(), c.interval(25*time.Millisecond)
		w.publish(f, rng)
	}
	return w
}

// TestProcessSeeds randomly kills, pauses, terminates and wipes broker processes under load.
func TestProcessSeeds(t *testing.T) {
	t.Parallel()
	trySeeds(t, func(t *testing.T, rng *rand.Rand) {
		c := newProcesses(t, 3)
		w := startWorkload(c, rng)
		ops := newAdministrator(w, rng, "Quorum") // a wiped volume would lose a Durable shard
		w.awaitProgress()
		for range 4 + rng.IntN(4) {
			ops.around(func() { injectProcessFault(w, rng) })
			w.runFor(rng, 0, time.Second)
			if rng.IntN(3) > 0 { // otherwise the next fault follows immediately
				c.startAll()
				w.awaitProgress()
			}
			if rng.IntN(3) == 0 {
				_, stop := w.latest(streamQuorum, 0, c.members[rng.IntN(3)])
				defer stop()
			}
		}
		c.startAll()
		w.awaitProgress()
		ops.finish()
		w.finish()
	})
}

// injectProcessFault injects one fault. Afterwards every broker is running or starting.
func injectProcessFault(w *workload, rng *rand.Rand) {
	w.t.Helper()
	c := w.c
	p := c.process(rng.IntN(len(c.members)))
	switch n := rng.IntN(100); {
	case n < 35:
		leader := c.leader(streamQuorum, 0)
		w.logf("kill the leader %s", leader.node())
		leader.killMember()
		w.runFor(rng, 0, 3*time.Second)
	case n < 50:
		w.logf("kill %s", p.name)
		p.kill()
		w.runFor(rng, 0, 2*time.Second)
	case n < 60:
		q := c.process((rng.IntN(2) + 1 + c.index(p)) % len(c.members))
		w.logf("kill %s and %s", p.name, q.name)
		p.kill()
		q.kill()
		w.runFor(rng, 0, 3*time.Second)
	case n < 67:
		w.logf("kill all")
		for i := range c.members {
			c.process(i).kill()
		}
		w.runFor(rng, 0, time.Second)
	case n < 85:
		d := time.Duration(rng.Int64N(int64(4 * time.Second)))
		w.logf("pause %s for %v", p.name, d)
		p.pause(func() { w.runFor(rng, d, d) })
		return
	case n < 95:
		w.logf("end %s", p.name)
		c.startAll() // transferring leadership needs a majority
		p.terminate()
	default:
		c.startAll()
		c.untilSettled()
		// Spare the owner of the Durable stream, which has the only copy.
		q := c.process(c.index(c.others(c.leader(streamQuorum, 0), c.leader(streamOwned, 0))[0]))
		w.logf("empty %s", q.name)
		q.kill()
		q.wipe()
		q.startMember()
		c.untilReady(q)
		c.untilInSync()
	}
	for i := range c.members {
		c.process(i).startMember()
	}
}
