//go:build chaos

package chaoskit

import (
	"math/rand/v2"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/workload"
)

// KillLeaderInFlight kills the leader while each publisher has 64 publishes in flight. Idempotent publishes must all be
// acknowledged, without loss or duplicates. Every other publish must get a result within 10 s.
func KillLeaderInFlight(c *Cluster, rng *rand.Rand) {
	t := c.T
	c.Create(StreamQuorum, "Quorum")
	w := NewLoad(c)
	for _, m := range c.Members {
		w.Follow(StreamQuorum, 0, m)
		w.Publish(Flow{Stream: StreamQuorum, Via: m, Client: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 1}, Burst: 64, Pause: c.interval(25 * time.Millisecond)}, rng)
	}
	for range 3 {
		c.StartAll()
		c.UntilInSync()
		w.AwaitProgress()
		leader := c.Leader(StreamQuorum, 0)
		told := make(chan time.Duration, 64)
		cfg := workload.PublisherConfig{Stream: StreamQuorum, Client: client.PublisherConfig{MaxBatchRecords: 1}, Unordered: true}
		plain, err := w.rec.NewPublisher(c.Dial(leader), cfg)
		testkit.Must(t, err)
		begin := time.Now()
		for range cap(told) {
			wait := plain.Begin(w.ctx, nil, 0)
			w.publishing.Go(func() {
				_, err := wait()
				told <- time.Since(begin)
				w.requireTransient(StreamQuorum, err)
			})
		}
		leader.Kill()
		for range cap(told) {
			testkit.TimeLimit(t, "the result of a publish in flight", <-told, 10*time.Second)
		}
		w.AwaitProgress()
	}
	c.StartAll()
	w.Finish()
}
