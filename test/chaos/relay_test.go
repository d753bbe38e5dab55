//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// newRelays are relays of a cluster that know each other, each a process that runs and serves.
func (c *cluster) newRelays(n int, like broker.Config) []*process {
	c.t.Helper()
	token := filepath.Join(c.dir, "relay.token")
	if err := os.WriteFile(token, []byte(c.token), 0o600); err != nil {
		c.t.Fatal(err)
	}
	var upstream, pool []string
	for _, m := range c.members {
		upstream = append(upstream, m.clientAddr())
	}
	for range n {
		pool = append(pool, testkit.FreeAddr(c.t))
	}
	var relays []*process
	for i := range n {
		dir := filepath.Join(c.dir, fmt.Sprintf("r%d", i+1))
		if err := os.Mkdir(dir, 0o700); err != nil {
			c.t.Fatal(err)
		}
		cfg := like
		cfg.NodeID, cfg.DataDir, cfg.Cluster = filepath.Base(dir), filepath.Join(dir, "data"), nil
		cfg.Listen, cfg.Advertise, cfg.Admin.Listen = pool[i], pool[i], testkit.FreeAddr(c.t)
		cfg.Streams = broker.StreamDefaults{}
		cfg.Relay = &broker.Relay{Upstream: broker.Upstream{Addrs: upstream, CAFile: c.ca, TokenFile: token}, Pool: pool}
		p := c.newMember(cfg)
		p.start()
		relays = append(relays, p)
	}
	return relays
}

// upstreamSubscriptions counts the core's readers of a stream.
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

// Many subscriptions through three relays in front of a Quorum cluster, while a relay and the cluster's leader are killed:
// every reader has every record once, in order. FELIX_CHAOS_SUBSCRIPTIONS is how many there are (1500).
func TestRelaysAndTheirLeaderKilled(t *testing.T) {
	subscriptions := 1500
	if s := os.Getenv("FELIX_CHAOS_SUBSCRIPTIONS"); s != "" {
		var err error
		if subscriptions, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	var like broker.Config
	c := newProcesses(t, 3, func(_ string, cfg *broker.Config) { like = *cfg })
	c.create(streamQuorum, "Quorum")
	relays := c.newRelays(3, like)
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()

	const records = 2000
	var clients []*client.Client
	for i := range 15 {
		cfg := client.Config{Tenant: tenant, Token: c.token, CAFile: c.ca, PublishTimeout: patience}
		for k := range relays {
			cfg.Addrs = append(cfg.Addrs, relays[(i+k)%len(relays)].addr)
		}
		cl, err := dialClient(ctx, cfg)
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
			relays[0].kill()
		case records / 2:
			c.leader(streamQuorum, 0).killMember()
		case records * 3 / 4:
			relays[0].start()
			relays[1].terminate()
		}
		if _, err := p.Publish(ctx, client.Message{Payload: strconv.AppendInt(nil, int64(i), 10)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond) // the load lasts as long as what happens meanwhile
	}
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
	reading.Wait()
	t.Logf("%d of %d subscriptions have all %d records; %d records delivered, %d event streams lost and resumed",
		complete.Load(), subscriptions, records, delivered.Load(), lost.Load())
}
