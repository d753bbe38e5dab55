//go:build chaos

package process

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
)

const groupVisibility = 500 * time.Millisecond

// groupLoad runs a publisher and two groups on a stream. One group uses Consume. The other polls, and abandons or
// rejects some records so that most acknowledgements are ahead of the cursor.
type groupLoad struct {
	c                *cluster
	stream           client.Stream
	polled, consumed history.Group

	stopPublisher, stopConsumers func()
}

// untilStopped runs loops, and returns a function that ends them and waits.
func (c *cluster) untilStopped(loops ...func(context.Context)) func() {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	for _, loop := range loops {
		wg.Go(func() {
			for c.pause(ctx, 50*time.Millisecond) {
				loop(ctx)
			}
		})
	}
	stop := func() { cancel(); wg.Wait() }
	c.t.Cleanup(stop)
	return stop
}

func startGroupLoad(c *cluster, rng *rand.Rand, name, durability string) *groupLoad {
	c.create(name, durability)
	l := &groupLoad{c: c, stream: client.Stream{Namespace: nameOf(name).Namespace, Name: name}}
	shared, sequence := c.dial(c.members[0]), 0
	c.until("the cluster enables groups", func() bool {
		_, _, err := shared.Group(l.stream, "consumed").Create(c.t.Context(), 0, client.Earliest())
		return err == nil
	})
	publisher, err := shared.NewPublisher(l.stream, client.PublisherConfig{Idempotent: true})
	testkit.Must(c.t, err)
	l.stopPublisher = c.untilStopped(func(ctx context.Context) {
		sequence++
		id := fmt.Sprint(sequence)
		pending, err := publisher.Publish(ctx, client.Message{Payload: []byte(id)})
		if err == nil {
			_, err = pending.Wait(ctx)
		}
		if err == nil {
			l.polled.Published(id)
			l.consumed.Published(id)
		}
	})
	loops := []func(context.Context){func(ctx context.Context) { l.consume(ctx, shared) }}
	for _, m := range c.members {
		g, rng := c.dial(m).Group(l.stream, "polled"), rand.New(rand.NewPCG(rng.Uint64(), 0))
		loops = append(loops, func(ctx context.Context) { l.poll(ctx, g, rng) })
	}
	l.stopConsumers = c.untilStopped(loops...)
	return l
}

func (l *groupLoad) consume(ctx context.Context, c *client.Client) {
	cfg := client.ConsumeConfig{Concurrency: 2, Visibility: groupVisibility, MaxAttempts: math.MaxUint32}
	if err := c.Consume(ctx, l.stream, "consumed", cfg, func(_ context.Context, d client.Delivery) error {
		l.consumed.Handled(string(d.Payload), false)
		return nil
	}); err != nil {
		l.c.t.Errorf("Consume: %v", err)
	}
}

func (l *groupLoad) poll(ctx context.Context, g *client.Group, rng *rand.Rand) {
	sent := l.polled.Acks()
	// Faults make requests fail. The history shows whether that lost a record.
	records, _ := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 8, Wait: time.Second, Visibility: groupVisibility, MaxAttempts: math.MaxUint32})
	for _, d := range records {
		l.polled.Delivered(string(d.Payload), d.Attempts, sent)
		switch rng.IntN(10) {
		case 0:
		case 1:
			_ = g.Nack(ctx, d, 0)
		default:
			l.polled.Handled(string(d.Payload), g.Ack(ctx, d) == nil)
		}
	}
}

func (l *groupLoad) awaitProgress(rng *rand.Rand) {
	target := l.polled.Acks() + 20 + rng.IntN(40)
	l.c.until("records are acknowledged", func() bool { return l.polled.Acks() >= target })
}

func (l *groupLoad) finish() {
	t, c := l.c.t, l.c.dial(l.c.members[0])
	l.stopPublisher()
	for _, name := range []string{"polled", "consumed"} {
		l.c.until("the lag is zero", func() bool {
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
		quorum, durable := startGroupLoad(c, rng, streamQuorum, "Quorum"), startGroupLoad(c, rng, streamOwned, "Durable")
		for range testkit.Cases(3, 20) {
			durable.awaitProgress(rng)
			c.leader(streamQuorum, 0).killMember()
			quorum.awaitProgress(rng)
			for _, m := range c.members {
				m.killMember()
			}
			c.startAll()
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
		l := startGroupLoad(c, rng, streamQuorum, "Quorum")
		for range testkit.Cases(3, 20) {
			l.awaitProgress(rng)
			leader := c.leader(streamQuorum, 0)
			oneWay := rng.IntN(2) == 0 // followers still receive entries, which the leader cannot confirm
			c.wakeWorkloads()
			for _, follower := range c.others(leader) {
				c.sim.Net.CutOneWay(follower.node(), leader.node())
				if !oneWay {
					c.sim.Net.CutOneWay(leader.node(), follower.node())
				}
			}
			l.awaitProgress(rng)
			c.heal()
			c.untilInSync()
		}
		l.finish()
	})
}
