//go:build chaos

package chaos

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

const groupVisibility = 500 * time.Millisecond

// groupLoad runs a publisher and two groups on a stream. One group uses Consume. The other polls.
type groupLoad struct {
	c                *chaoskit.Cluster
	stream           client.Stream
	polled, consumed history.Group

	stopPublisher, stopConsumers func()
}

// untilStopped runs loops, and returns a function that ends them and waits.
func untilStopped(c *chaoskit.Cluster, loops ...func(context.Context)) func() {
	ctx, cancel := context.WithCancel(c.T.Context())
	var wg sync.WaitGroup
	for _, loop := range loops {
		wg.Go(func() {
			for c.Pause(ctx, 50*time.Millisecond) {
				loop(ctx)
			}
		})
	}
	stop := func() { cancel(); wg.Wait() }
	c.T.Cleanup(stop)
	return stop
}

func startGroupLoad(c *chaoskit.Cluster, rng *rand.Rand, name, durability string) *groupLoad {
	c.Create(name, durability)
	l := &groupLoad{c: c, stream: workload.Stream(name)}
	shared, w := c.Dial(c.Members[0]), workload.New(c.T)
	c.Until("the cluster enables groups", func() bool {
		_, _, err := shared.Group(l.stream, "consumed").Create(c.T.Context(), 0, client.Earliest())
		return err == nil
	})
	publisher, err := w.NewPublisher(shared, workload.PublisherConfig{Stream: name, Client: client.PublisherConfig{Idempotent: true}, Acked: func(id history.ID) {
		l.polled.Published(id.String())
		l.consumed.Published(id.String())
	}})
	testkit.Must(c.T, err)
	l.stopPublisher = untilStopped(c, func(ctx context.Context) {
		_, _ = publisher.Begin(ctx, nil, 0)() // the groups need only receive acknowledged records
	})
	loops := []func(context.Context){func(ctx context.Context) { l.consume(ctx, shared) }}
	for _, m := range c.Members {
		g, rng := c.Dial(m).Group(l.stream, "polled"), rand.New(rand.NewPCG(rng.Uint64(), 0))
		loops = append(loops, func(ctx context.Context) { w.Poll(ctx, g, groupVisibility, rng, &l.polled) })
	}
	l.stopConsumers = untilStopped(c, loops...)
	return l
}

func (l *groupLoad) consume(ctx context.Context, c *client.Client) {
	cfg := client.ConsumeConfig{Concurrency: 2, Visibility: groupVisibility, MaxAttempts: math.MaxUint32}
	if err := c.Consume(ctx, l.stream, "consumed", cfg, func(_ context.Context, d client.Delivery) error {
		id, err := history.Parse(d.Payload)
		if err != nil {
			l.c.T.Errorf("Consume: %v", err)
		}
		l.consumed.Handled(id.String(), false)
		return nil
	}); err != nil {
		l.c.T.Errorf("Consume: %v", err)
	}
}

func (l *groupLoad) awaitProgress(rng *rand.Rand) {
	target := l.polled.Acks() + 20 + rng.IntN(40)
	l.c.Until("records are acknowledged", func() bool { return l.polled.Acks() >= target })
}

func (l *groupLoad) finish() {
	t, c := l.c.T, l.c.Dial(l.c.Members[0])
	l.stopPublisher()
	for _, name := range []string{"polled", "consumed"} {
		l.c.Until("the lag is zero", func() bool {
			info, err := c.Group(l.stream, name).Describe(t.Context(), 0)
			return err == nil && info.Lag == 0
		})
	}
	l.stopConsumers()
	testkit.Must(t, l.polled.Check())
	testkit.Must(t, l.consumed.Check())
	t.Logf("%s: %d confirmed acknowledgements", l.stream, l.polled.Acks())
}

func TestConsumerGroupsSurviveKills(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		quorum, durable := startGroupLoad(c, rng, chaoskit.StreamQuorum, "Quorum"), startGroupLoad(c, rng, chaoskit.StreamOwned, "Durable")
		for range testkit.Cases(3, 20) {
			durable.awaitProgress(rng)
			c.Leader(chaoskit.StreamQuorum, 0).Kill()
			quorum.awaitProgress(rng)
			for _, m := range c.Members {
				m.Kill()
			}
			c.StartAll()
			quorum.awaitProgress(rng)
		}
		quorum.finish()
		durable.finish()
	})
}

func TestConsumerGroupsSurvivePartitions(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		l := startGroupLoad(c, rng, chaoskit.StreamQuorum, "Quorum")
		for range testkit.Cases(3, 20) {
			l.awaitProgress(rng)
			leader := c.Leader(chaoskit.StreamQuorum, 0)
			oneWay := rng.IntN(2) == 0 // followers still receive entries, which the leader cannot confirm
			c.WakeWorkloads()
			for _, follower := range c.Others(leader) {
				c.Sim.Net.CutOneWay(follower.NodeID(), leader.NodeID())
				if !oneWay {
					c.Sim.Net.CutOneWay(leader.NodeID(), follower.NodeID())
				}
			}
			l.awaitProgress(rng)
			c.Sim.Net.HealAll()
			c.UntilInSync()
		}
		l.finish()
	})
}
