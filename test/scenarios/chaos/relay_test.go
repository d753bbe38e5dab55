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

// startRelays starts a pool of simulated relays of the cluster.
func startRelays(c *chaoskit.Cluster, count int) (relays []chaoskit.Member) {
	c.T.Helper()
	for i := range count {
		relays = append(relays, wrap(c, c.Sim.AddRelay(fmt.Sprint("r", i+1), c.Sim.Members())))
	}
	for _, r := range relays {
		n := simulated(r)
		n.Config.Streams, n.Config.Relay.Pool = broker.StreamDefaults{}, c.ClientConfig(relays...).Addrs
		n.Spawn()
		c.UntilReady(n)
	}
	return relays
}

// upstreamSubscriptions counts a stream's subscriptions on the upstream cluster.
func upstreamSubscriptions(c *chaoskit.Cluster, stream string) int {
	c.T.Helper()
	n := 0
	for _, m := range c.Members {
		if !m.Running() {
			continue
		}
		l, err := c.Admin(m).Stream(c.T.Context(), chaoskit.AdminName(stream))
		if err != nil {
			c.T.Fatal(err)
		}
		for _, s := range l.Shards {
			n = max(n, s.Subscriptions)
		}
	}
	return n
}

// Subscribers read a Quorum stream through three relays while a relay and the leader are killed. Each receives every record
// once and in order. FELIX_CHAOS_SUBSCRIPTIONS is the number of subscriptions (1500).
func TestRelaysAndTheirLeaderKilled(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		subscriptions := 1500
		if s := os.Getenv("FELIX_CHAOS_SUBSCRIPTIONS"); s != "" {
			var err error
			if subscriptions, err = strconv.Atoi(s); err != nil {
				t.Fatal(err)
			}
		}
		c := startSimulated(t, 3, testkit.Rand(t))
		c.Create(chaoskit.StreamQuorum, "Quorum")
		relays := startRelays(c, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 4*chaoskit.WaitTimeout)
		defer cancel()

		const records = 2000
		var clients []*client.Client
		for i := range 15 {
			first := i % len(relays)
			cfg := c.ClientConfig(slices.Concat(relays[first:], relays[:first])...)
			cfg.PublishTimeout = chaoskit.WaitTimeout
			cl, err := client.Dial(ctx, cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = cl.Close() })
			clients = append(clients, cl)
		}
		var reading sync.WaitGroup
		var delivered, lost, complete atomic.Int64
		for i := range subscriptions {
			sub := subscribe(c, clients[i%len(clients)], chaoskit.StreamQuorum, client.Earliest(), func(s *client.SubscribeConfig) {
				s.OnLost = func(error) { lost.Add(1) }
			})
			reading.Go(func() {
				next := uint64(0)
				for want := 0; want < records; {
					batch, err := sub.NextBatch(ctx)
					if err != nil {
						t.Errorf("reader %d at record %d: %v", i, want, err)
						return
					}
					for _, e := range batch {
						if string(e.Payload) != strconv.Itoa(want) || e.Gap > 0 || e.Offset < next {
							t.Errorf("reader %d: got %q at offset %d, gap %d, where record %d is due", i, e.Payload, e.Offset, e.Gap, want)
							return
						}
						want, next = want+1, e.Offset+1
					}
					delivered.Add(int64(len(batch)))
				}
				complete.Add(1)
			})
		}
		c.Until("the core sends the stream once to each relay", func() bool { return upstreamSubscriptions(c, chaoskit.StreamQuorum) == len(relays) })

		p, err := clients[0].NewPublisher(workload.Stream(chaoskit.StreamQuorum), client.PublisherConfig{Idempotent: true, MaxBatchRecords: 10, Linger: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		for i := range records {
			switch i {
			case records / 4:
				relays[0].Kill()
			case records / 2:
				c.Leader(chaoskit.StreamQuorum, 0).Kill()
			case records * 3 / 4:
				relays[0].Spawn()
				c.UntilReady(relays[0])
				simulated(relays[1]).terminate()
			}
			if _, err := p.Publish(ctx, client.Message{Payload: strconv.AppendInt(nil, int64(i), 10)}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Millisecond) // pace the load, so that it lasts through the faults
		}
		if err := p.Close(ctx); err != nil {
			t.Fatal(err)
		}
		reading.Wait()
		t.Logf("%d of %d subscriptions have all %d records; %d records delivered, %d event streams lost and resumed",
			complete.Load(), subscriptions, records, delivered.Load(), lost.Load())
	})
}
