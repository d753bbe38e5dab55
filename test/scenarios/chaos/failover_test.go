//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

// publishAll publishes the records numbered [from, to) and fails unless all are acknowledged.
func publishAll(c *chaoskit.Cluster, cl *client.Client, stream string, from, to, batch int) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), chaoskit.WaitTimeout)
	defer cancel()
	p, err := cl.NewPublisher(workload.Stream(stream), client.PublisherConfig{Idempotent: true, MaxBatchRecords: batch, Linger: 20 * time.Millisecond})
	if err != nil {
		c.T.Fatal(err)
	}
	for i := from; i < to; i++ {
		if _, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, i)}); err != nil {
			c.T.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		c.T.Fatalf("publish to %s: %v", stream, err)
	}
}

// subscribe returns a subscription that keeps resuming for up to WaitTimeout.
func subscribe(c *chaoskit.Cluster, cl *client.Client, stream string, from client.Start, change ...func(*client.SubscribeConfig)) *client.Subscription {
	c.T.Helper()
	cfg := client.SubscribeConfig{Start: from, ResumeTimeout: chaoskit.WaitTimeout}
	for _, f := range change {
		f(&cfg)
	}
	sub, err := c.Attach(c.T.Context(), cl, stream, cfg)
	if err != nil {
		c.T.Fatalf("subscribe to %s: %v", stream, err)
	}
	c.T.Cleanup(func() { _ = sub.Close() })
	return sub
}

// expect receives the records [from, to), each once and in order.
func expect(c *chaoskit.Cluster, sub *client.Subscription, from, to int) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), chaoskit.WaitTimeout)
	defer cancel()
	for i := from; i < to; i++ {
		e, err := sub.Next(ctx)
		if err != nil {
			c.T.Fatalf("record %d: %v", i, err)
		}
		if string(e.Payload) != fmt.Sprint(i) || e.Gap > 0 {
			c.T.Fatalf("record %d: got %q at offset %d, gap %d", i, e.Payload, e.Offset, e.Gap)
		}
	}
}

func TestLeaderKilledInFlight(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		chaoskit.KillLeaderInFlight(startSimulated(t, 3, rng), rng)
	})
}

// TestFailoverTimes kills the leader ten times and logs the time until the next acknowledgement.
func TestFailoverTimes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.Create(chaoskit.StreamQuorum, "Quorum")
		var took []time.Duration
		for range 10 {
			c.StartAll()
			c.UntilInSync()
			leader := c.Leader(chaoskit.StreamQuorum, 0)
			cl := c.Dial(c.Others(leader)[0])
			p, err := cl.NewPublisher(workload.Stream(chaoskit.StreamQuorum), client.PublisherConfig{Idempotent: true})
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
			leader.Kill()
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
		c.Create(chaoskit.StreamQuorum, "Quorum")
		publishAll(c, c.Dial(c.Members[0]), chaoskit.StreamQuorum, 0, 100, 10)
		leader := c.Leader(chaoskit.StreamQuorum, 0)
		leader.Kill()
		for _, m := range c.Others(leader) {
			expect(c, subscribe(c, c.Dial(m), chaoskit.StreamQuorum, client.Earliest()), 0, 100)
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
				c.Create(chaoskit.StreamQuorum, "Quorum")
				publishAll(c, c.Dial(c.Members[0]), chaoskit.StreamQuorum, 0, before, 1)
				leader := c.Leader(chaoskit.StreamQuorum, 0)
				var subs []*client.Subscription
				for _, m := range c.Members {
					subs = append(subs, subscribe(c, c.Dial(m), chaoskit.StreamQuorum, client.Latest()))
				}
				leader.Kill()
				publishAll(c, c.Dial(c.Others(leader)[0]), chaoskit.StreamQuorum, before, before+3, 1)
				for _, sub := range subs {
					if sub.StartOffset() > sub.LiveOffset() {
						t.Errorf("it starts at %d, live is %d", sub.StartOffset(), sub.LiveOffset())
					}
					expect(c, sub, before, before+3)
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
		c.Create(chaoskit.StreamQuorum, "Quorum")
		w := chaoskit.NewLoad(c)
		w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: c.Members[0], Client: client.PublisherConfig{Idempotent: true}, Burst: 4, Pause: time.Millisecond}, rng)
		c.Until("there is a history", func() bool { return w.AckCount() >= 15 })
		for range 5 {
			for _, m := range c.Members {
				r, stop := w.Latest(chaoskit.StreamQuorum, 0, m)
				w.Until("it gets records", func() bool { return r.Count() > 0 })
				stop()
			}
		}
		w.Finish()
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
				c.Create(chaoskit.StreamOwned, durability)
				cl := c.Dial(c.Members[1])
				publishAll(c, cl, chaoskit.StreamOwned, 0, 20, 4)
				lost := make(chan error, 100)
				sub := subscribe(c, cl, chaoskit.StreamOwned, client.Earliest(), func(s *client.SubscribeConfig) {
					s.OnLost = func(err error) {
						select {
						case lost <- err:
						default:
						}
					}
				})
				expect(c, sub, 0, 20)
				for _, m := range c.Members {
					m.Kill()
				}
				c.StartAll()
				publishAll(c, c.Dial(c.Members[0]), chaoskit.StreamOwned, 20, 40, 4)
				expect(c, sub, 20, 40)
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
		c.Create(chaoskit.StreamQuorum, "Quorum")
		leader := c.Leader(chaoskit.StreamQuorum, 0)
		cl := c.Dial(leader, chaoskit.FirstAddrOnly, func(cfg *client.Config) { cfg.PublishTimeout = client.DefaultPublishTimeout })
		publishAll(c, cl, chaoskit.StreamQuorum, 0, 1, 1)
		p, err := cl.NewPublisher(workload.Stream(chaoskit.StreamQuorum), client.PublisherConfig{})
		if err != nil {
			t.Fatal(err)
		}
		leader.Kill()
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
