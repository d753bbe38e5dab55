//go:build chaos

package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// startRelayProcess starts a relay of the cluster, with the certificate and token keys of a broker's configuration.
func (c *cluster) startRelayProcess(cfg broker.Config) *process {
	c.t.Helper()
	dir, token := c.t.TempDir(), filepath.Join(c.dir, "relay.token")
	testkit.Must(c.t, os.WriteFile(token, []byte(c.token), 0o600))
	addr := testkit.FreeAddr(c.t)
	cfg.NodeID, cfg.DataDir, cfg.Cluster = "r1", filepath.Join(dir, "data"), nil
	cfg.Listen, cfg.Advertise, cfg.Admin.Listen = addr, addr, testkit.FreeAddr(c.t)
	cfg.Streams, cfg.Postgres = broker.StreamDefaults{}, broker.Postgres{}
	cfg.Relay = &broker.Relay{Upstream: broker.Upstream{Addrs: c.clientConfig(c.members...).Addrs, CAFile: c.ca, TokenFile: token}}
	p := c.newMember(cfg)
	p.start()
	return p
}

// startRelays starts a pool of simulated relays of the cluster.
func (c *cluster) startRelays(count int) (relays []member) {
	c.t.Helper()
	for i := range count {
		relays = append(relays, c.wrap(c.sim.AddRelay(fmt.Sprint("r", i+1), c.sim.Members())))
	}
	for _, r := range relays {
		n := simulated(r)
		n.Config.Streams, n.Config.Relay.Pool = broker.StreamDefaults{}, c.clientConfig(relays...).Addrs
		n.startMember()
		c.untilReady(n)
	}
	return relays
}

// upstreamSubscriptions counts a stream's subscriptions on the upstream cluster.
func (c *cluster) upstreamSubscriptions(stream string) int {
	c.t.Helper()
	n := 0
	for _, m := range c.members {
		if !m.running() {
			continue
		}
		l, err := c.http(m).Stream(c.t.Context(), nameOf(stream))
		if err != nil {
			c.t.Fatal(err)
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
		c.create(streamQuorum, "Quorum")
		relays := c.startRelays(3)
		ctx, cancel := context.WithTimeout(t.Context(), 4*waitTimeout)
		defer cancel()

		const records = 2000
		var clients []*client.Client
		for i := range 15 {
			first := i % len(relays)
			cfg := c.clientConfig(slices.Concat(relays[first:], relays[:first])...)
			cfg.PublishTimeout = waitTimeout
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
			sub := c.subscribe(clients[i%len(clients)], streamQuorum, client.Earliest(), func(s *client.SubscribeConfig) {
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
		c.until("the core sends the stream once to each relay", func() bool { return c.upstreamSubscriptions(streamQuorum) == len(relays) })

		p, err := clients[0].NewPublisher(streamOf(streamQuorum), client.PublisherConfig{Idempotent: true, MaxBatchRecords: 10, Linger: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		for i := range records {
			switch i {
			case records / 4:
				relays[0].killMember()
			case records / 2:
				c.leader(streamQuorum, 0).killMember()
			case records * 3 / 4:
				relays[0].startMember()
				c.untilReady(relays[0])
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
