//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

// A broker with many subscriptions is killed. All resume at other brokers within a minute, but not at the same moment, and
// an existing publisher continues. FELIX_CHAOS_CLIENTS is the number of clients (200, with 500 subscriptions).
func TestMassReconnectAfterLeaderKill(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		clients := 200
		if s := os.Getenv("FELIX_CHAOS_CLIENTS"); s != "" {
			var err error
			if clients, err = strconv.Atoi(s); err != nil {
				t.Fatal(err)
			}
		}
		allOnLeader := func(cfg *broker.Config) { cfg.Tuning.SpreadThreshold = 3 * clients }
		c := startSimulated(t, 3, testkit.Rand(t), allOnLeader)
		c.Create(chaoskit.StreamQuorum, "Quorum")
		untilBalanced(c) // otherwise leadership, and with it all subscribers, might move before the kill
		leader := c.Leader(chaoskit.StreamQuorum, 0)
		others := c.Others(leader)
		// This client is connected before the kill.
		established := c.Dial(others[0])
		p, err := established.NewPublisher(workload.Stream(chaoskit.StreamQuorum), client.PublisherConfig{Idempotent: true})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var first, last atomic.Int64 // first and last reconnect, measured from the kill
		var lost, back atomic.Int64
		var killed atomic.Pointer[time.Time]
		subscriptions := 0
		for i := range clients {
			cl := c.Dial(leader)
			for range 2 + i%2 {
				subscriptions++
				sub := subscribe(c, cl, chaoskit.StreamQuorum, client.Latest(), func(s *client.SubscribeConfig) {
					s.OnLost = func(error) { lost.Add(1) }
					s.OnResumed = func(client.Resumed) {
						at := killed.Load()
						if at == nil {
							return
						}
						since := int64(time.Since(*at))
						first.CompareAndSwap(0, since)
						for was := last.Load(); was < since; was = last.Load() {
							if last.CompareAndSwap(was, since) {
								break
							}
						}
						back.Add(1)
					}
				})
				running.Go(func() {
					for ctx.Err() == nil {
						if _, err := sub.NextBatch(ctx); err != nil && ctx.Err() == nil {
							t.Error(err)
							return
						}
					}
				})
			}
		}
		now := time.Now()
		killed.Store(&now)
		leader.Kill()
		var waits []time.Duration
		for back.Load() < int64(subscriptions) && time.Since(now) < chaoskit.WaitTimeout {
			begin := time.Now()
			pending, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, len(waits))})
			if err == nil {
				_, err = pending.Wait(ctx)
			}
			if err != nil {
				t.Fatalf("the publisher that was there before: %v", err)
			}
			waits = append(waits, time.Since(begin))
			time.Sleep(chaoskit.DefaultPause)
		}
		slices.Sort(waits)
		t.Logf("%d connections, %d subscriptions: %d lost, %d back; the first after %v, the last after %v; publishes meanwhile: median %v, longest %v",
			clients, subscriptions, lost.Load(), back.Load(), time.Duration(first.Load()).Round(time.Millisecond),
			time.Duration(last.Load()).Round(time.Millisecond), waits[len(waits)/2].Round(time.Millisecond), waits[len(waits)-1].Round(time.Millisecond))
		if back.Load() < int64(subscriptions) {
			t.Errorf("%d of %d subscriptions resumed", back.Load(), subscriptions)
		}
		testkit.TimeLimit(t, "resuming all subscriptions", time.Duration(last.Load()), time.Minute)
		if spread := time.Duration(last.Load() - first.Load()); spread < 20*time.Millisecond {
			t.Errorf("all have come within %v", spread)
		}
	})
}
