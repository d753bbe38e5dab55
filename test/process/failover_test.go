//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// publishAll publishes the records numbered [from, to) and fails unless all are acknowledged.
func (c *cluster) publishAll(cl *client.Client, stream string, from, to, batch int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	p, err := cl.NewPublisher(streamOf(stream), client.PublisherConfig{Idempotent: true, MaxBatchRecords: batch, Linger: 20 * time.Millisecond})
	if err != nil {
		c.t.Fatal(err)
	}
	for i := from; i < to; i++ {
		if _, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, i)}); err != nil {
			c.t.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		c.t.Fatalf("publish to %s: %v", stream, err)
	}
}

// subscribe returns a subscription that keeps resuming for up to waitTimeout.
func (c *cluster) subscribe(cl *client.Client, stream string, from client.Start, change ...func(*client.SubscribeConfig)) *client.Subscription {
	c.t.Helper()
	cfg := client.SubscribeConfig{Start: from, ResumeTimeout: waitTimeout}
	for _, f := range change {
		f(&cfg)
	}
	sub, err := c.attach(c.t.Context(), cl, stream, cfg)
	if err != nil {
		c.t.Fatalf("subscribe to %s: %v", stream, err)
	}
	c.t.Cleanup(func() { _ = sub.Close() })
	return sub
}

// expect receives the records [from, to), each once and in order.
func (c *cluster) expect(sub *client.Subscription, from, to int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	for i := from; i < to; i++ {
		e, err := sub.Next(ctx)
		if err != nil {
			c.t.Fatalf("record %d: %v", i, err)
		}
		if string(e.Payload) != fmt.Sprint(i) || e.Gap > 0 {
			c.t.Fatalf("record %d: got %q at offset %d, gap %d", i, e.Payload, e.Offset, e.Gap)
		}
	}
}

// The leader is killed while each publisher has 64 publishes in flight. Idempotent publishes are all acknowledged, without
// loss or duplicates. Every other publish gets a result within 10 s.
func TestLeaderKilledInFlight(t *testing.T) {
	t.Parallel()
	t.Run("simulated", func(t *testing.T) {
		t.Parallel()
		testkit.Simulate(t, func(t *testing.T) {
			rng := testkit.Rand(t)
			killLeaderInFlight(startSimulated(t, 3, rng), rng)
		})
	})
	t.Run("processes", func(t *testing.T) {
		t.Parallel()
		killLeaderInFlight(newProcesses(t, 3), testkit.Rand(t))
	})
}

func killLeaderInFlight(c *cluster, rng *rand.Rand) {
	t := c.t
	c.create(streamQuorum, "Quorum")
	w := newWorkload(c)
	for _, m := range c.members {
		w.follow(streamQuorum, 0, m)
		w.publish(flow{stream: streamQuorum, via: m, how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 1}, burst: 64, pause: c.interval(25 * time.Millisecond)}, rng)
	}
	for range 3 {
		c.startAll()
		c.untilInSync()
		w.awaitProgress()
		leader := c.leader(streamQuorum, 0)
		told := make(chan time.Duration, 64)
		plain, err := c.dial(leader).NewPublisher(streamOf(streamQuorum), client.PublisherConfig{MaxBatchRecords: 1})
		if err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		source := w.source(streamQuorum)
		for n := range cap(told) {
			u := w.begin(plain, source, uint64(n+1))
			w.publishing.Go(func() {
				r, err := u.pending.Wait(w.ctx)
				told <- time.Since(begin)
				w.settle(u, r, err)
			})
		}
		leader.killMember()
		for range cap(told) {
			testkit.TimeLimit(t, "the result of a publish in flight", <-told, 10*time.Second)
		}
		w.awaitProgress()
	}
	c.startAll()
	w.finish()
}

// TestFailoverTimes kills the leader ten times and logs the time until the next acknowledgement.
func TestFailoverTimes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.create(streamQuorum, "Quorum")
		var took []time.Duration
		for range 10 {
			c.startAll()
			c.untilInSync()
			leader := c.leader(streamQuorum, 0)
			cl := c.dial(c.others(leader)[0])
			p, err := cl.NewPublisher(streamOf(streamQuorum), client.PublisherConfig{Idempotent: true})
			if err != nil {
				t.Fatal(err)
			}
			publish := func() {
				pending, err := p.Publish(t.Context(), client.Message{Payload: []byte("x")})
				if err == nil {
					_, err = pending.Wait(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			publish()
			leader.killMember()
			begin := time.Now()
			publish()
			took = append(took, time.Since(begin))
		}
		slices.Sort(took)
		t.Logf("from the kill to the next acknowledged publish, %d kills: median %v, least %v, most %v",
			len(took), took[len(took)/2].Round(time.Millisecond), took[0].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
	})
}

// The new leader serves all records, including those of earlier terms.
func TestHistoryFromTheNewLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.create(streamQuorum, "Quorum")
		c.publishAll(c.dial(c.members[0]), streamQuorum, 0, 100, 10)
		leader := c.leader(streamQuorum, 0)
		leader.killMember()
		for _, m := range c.others(leader) {
			c.expect(c.subscribe(c.dial(m), streamQuorum, client.Earliest()), 0, 100)
		}
	})
}

// A subscription at the latest offset that has received nothing yet resumes at its start offset after a failover.
func TestLatestOverAFailover(t *testing.T) {
	t.Parallel()
	for _, before := range []int{0, 15} {
		t.Run(fmt.Sprintf("%d records before", before), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := startSimulated(t, 3, testkit.Rand(t))
				c.create(streamQuorum, "Quorum")
				c.publishAll(c.dial(c.members[0]), streamQuorum, 0, before, 1)
				leader := c.leader(streamQuorum, 0)
				var subs []*client.Subscription
				for _, m := range c.members {
					subs = append(subs, c.subscribe(c.dial(m), streamQuorum, client.Latest()))
				}
				leader.killMember()
				c.publishAll(c.dial(c.others(leader)[0]), streamQuorum, before, before+3, 1)
				for _, sub := range subs {
					if sub.StartOffset() > sub.LiveOffset() {
						t.Errorf("it starts at %d, live is %d", sub.StartOffset(), sub.LiveOffset())
					}
					c.expect(sub, before, before+3)
				}
			})
		})
	}
}

// A subscription at the latest offset starts after all acknowledged records, on every broker and under load.
func TestLatestWhileRecordsFlow(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		w.publish(flow{stream: streamQuorum, via: c.members[0], how: client.PublisherConfig{Idempotent: true}, burst: 4, pause: time.Millisecond}, rng)
		c.until("there is a history", func() bool { return w.rec.AckCount() >= 15 })
		for range 5 {
			for _, m := range c.members {
				r, stop := w.latest(streamQuorum, 0, m)
				c.until("it gets records", func() bool { return r.Count() > 0 || w.ctx.Err() != nil })
				stop()
			}
		}
		w.finish()
	})
}

// After all brokers are killed and restarted, a subscription resumes at the next record.
func TestSubscriberSurvivesHardRestart(t *testing.T) {
	t.Parallel()
	for _, durability := range []string{"Quorum", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := startSimulated(t, 3, testkit.Rand(t))
				c.create(streamOwned, durability)
				cl := c.dial(c.members[1])
				c.publishAll(cl, streamOwned, 0, 20, 4)
				lost := make(chan error, 100)
				sub := c.subscribe(cl, streamOwned, client.Earliest(), func(s *client.SubscribeConfig) {
					s.OnLost = func(err error) {
						select {
						case lost <- err:
						default:
						}
					}
				})
				c.expect(sub, 0, 20)
				for _, m := range c.members {
					m.killMember()
				}
				c.startAll()
				c.publishAll(c.dial(c.members[0]), streamOwned, 20, 40, 4)
				c.expect(sub, 20, 40)
				if err := <-lost; err == nil {
					t.Error("it was lost without a reason")
				}
			})
		})
	}
}

// A client with one address gets the result of a publish within 10 s of the kill of that broker.
func TestOnlyBrokerKilled(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.create(streamQuorum, "Quorum")
		leader := c.leader(streamQuorum, 0)
		cl := c.dial(leader, firstAddrOnly, func(cfg *client.Config) { cfg.PublishTimeout = client.DefaultPublishTimeout })
		c.publishAll(cl, streamQuorum, 0, 1, 1)
		p, err := cl.NewPublisher(streamOf(streamQuorum), client.PublisherConfig{})
		if err != nil {
			t.Fatal(err)
		}
		leader.killMember()
		begin := time.Now()
		pending, err := p.Publish(t.Context(), client.Message{Payload: []byte("1")})
		if err == nil {
			_, err = pending.Wait(t.Context())
		}
		testkit.TimeLimit(t, "the result of the publish", time.Since(begin), 10*time.Second)
		// The client was given only this address, but it may have discovered the other brokers and failed over.
		if err != nil && !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrRetryable) {
			t.Errorf("got %v", err)
		}
	})
}
