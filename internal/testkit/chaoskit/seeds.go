//go:build chaos

package chaoskit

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

// TrySeeds runs the seed of FELIX_SEED. With CHAOS_FOR it continues with the following seeds, until one fails or a third of
// that real time has passed. Three tests share the time.
func TrySeeds(t *testing.T, run func(t *testing.T, rng *rand.Rand)) {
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

// The streams of a seeded run.
const (
	StreamQuorum = "quorum" // one shard
	StreamParts  = "parts"  // two shards, retains 1 MiB
	StreamOwned  = "owned"  // Durable, so stored on one broker
)

// StartLoad creates the streams and starts publishers and subscribers of every kind.
func StartLoad(c *Cluster, rng *rand.Rand) *Load {
	c.T.Helper()
	c.Create(StreamQuorum, "Quorum")
	c.Create(StreamParts, "Quorum", func(s *admin.StreamSpec) { s.Shards, s.Retention.MaxBytes = 2, 1<<20 })
	c.Create(StreamOwned, "Durable")
	w := NewLoad(c)
	w.Trims[StreamParts] = true
	anybody := func() Member { return c.Members[rng.IntN(len(c.Members))] }
	for _, s := range []struct {
		stream string
		shard  uint32
	}{{StreamQuorum, 0}, {StreamQuorum, 0}, {StreamParts, 0}, {StreamParts, 1}, {StreamOwned, 0}} {
		w.Follow(s.stream, s.shard, anybody())
	}
	idempotent := client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}
	for _, f := range []Flow{
		{Stream: StreamQuorum, Client: idempotent, Burst: 64},
		{Stream: StreamQuorum, Client: client.PublisherConfig{Idempotent: true}, Burst: 1},
		{Stream: StreamQuorum, Client: client.PublisherConfig{MaxBatchRecords: 4}, Burst: 16},
		{Stream: StreamQuorum, Client: client.PublisherConfig{AtLeastOnce: true, MaxBatchRecords: 2}, Burst: 8},
		{Stream: StreamParts, Client: idempotent, Burst: 32, Shards: 2},
		{Stream: StreamOwned, Client: idempotent, Burst: 16},
		{Stream: StreamOwned, Burst: 1},
	} {
		f.Via, f.Pause = anybody(), c.interval(25*time.Millisecond)
		w.Publish(f, rng)
	}
	return w
}
