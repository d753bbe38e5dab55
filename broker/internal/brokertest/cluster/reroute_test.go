package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// rerouteCase is a publisher, and the fault that accompanies its stream's additions of shards.
type rerouteCase struct {
	cfg          client.PublisherConfig
	ids, relayed bool
	fault        func(c *simcluster.Cluster, victim *simcluster.Node)
}

func delayPeerTraffic(c *simcluster.Cluster, victim *simcluster.Node) {
	for _, n := range c.Members() {
		if n != victim {
			c.Net.Delay(n.Name, victim.Name, 60*time.Millisecond, 0)
		}
	}
}

func killAndRestart(_ *simcluster.Cluster, victim *simcluster.Node) {
	victim.Kill()
	time.Sleep(2 * time.Second)
	victim.Start()
}

func loseAcknowledgements(c *simcluster.Cluster, victim *simcluster.Node) {
	c.Net.CutOneWay(victim.Name, simcluster.ClientHost)
	time.Sleep(5 * time.Second)
	c.Net.Heal(victim.Name, simcluster.ClientHost)
}

func TestPublisherKeepsKeyOrderAcrossSealedEpochs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	idempotent := client.PublisherConfig{Idempotent: true}
	for name, test := range map[string]rerouteCase{
		"plain":                  {fault: delayPeerTraffic},
		"plain relayed":          {fault: delayPeerTraffic, relayed: true},
		"at least once":          {cfg: client.PublisherConfig{AtLeastOnce: true}, fault: delayPeerTraffic},
		"stop on error":          {cfg: client.PublisherConfig{StopOnError: true}, fault: delayPeerTraffic},
		"idempotent kill":        {cfg: idempotent, fault: killAndRestart},
		"idempotent relayed":     {cfg: idempotent, fault: killAndRestart, relayed: true},
		"idempotent lost acks":   {cfg: idempotent, fault: loseAcknowledgements},
		"message IDs, kill":      {cfg: idempotent, fault: killAndRestart, ids: true},
		"message IDs, lost acks": {cfg: idempotent, fault: loseAcknowledgements, ids: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, test.run)
		})
	}
}

func (test rerouteCase) run(t *testing.T) {
	c, rng := brokertest.StartCluster(t), testkit.Rand(t)
	members := c.Members()
	rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	victim, healthy, entries := members[0], members[1], members
	brokertest.CreateStream(t, healthy, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 1 + rng.Uint32N(2), Durability: "Quorum"})
	c.AwaitInSync()
	if test.relayed {
		entries = []*simcluster.Node{c.AddRelay("relay", members).Start()}
	}
	for _, n := range entries {
		c.Net.Delay(simcluster.ClientHost, n.Name, time.Duration(5+rng.IntN(30))*time.Millisecond, 0)
	}
	direct := rng.IntN(3) > 0
	test.cfg.MaxBatchRecords, test.cfg.MaxInflight = 1+rng.IntN(8), 100
	p, err := c.Dial(entries, func(cfg *client.Config) { cfg.NoDirectPublish = !direct }).NewPublisher(brokertest.StreamOf("s"), test.cfg)
	if err != nil {
		t.Fatal(err)
	}
	faultAt, between := time.Duration(450+rng.IntN(100))*time.Millisecond, time.Duration(rng.IntN(100))*time.Millisecond
	var running sync.WaitGroup
	defer running.Wait()
	publishing, stop := context.WithCancel(t.Context())
	defer stop()
	var sent map[string][]*client.Pending
	running.Go(func() { sent = test.publish(t, publishing.Done(), p, rng) })
	running.Go(func() {
		time.Sleep(faultAt)
		test.fault(c, victim)
	})
	time.Sleep(500 * time.Millisecond)
	for _, shards := range []uint32{3, 7} {
		testkit.Retry(t, "the addition", 100*time.Millisecond, func(ctx context.Context) error {
			_, err := healthy.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: &shards})
			return err
		})
		time.Sleep(between)
	}
	time.Sleep(200 * time.Millisecond)
	stop()
	running.Wait()
	c.Net.HealAll()
	c.AwaitInSync()
	checkChains(t, healthy.Client(), sent)
}

// publish numbers the records of each key until stop is closed, and then closes p. The empty key stands for no key.
func (test rerouteCase) publish(t *testing.T, stop <-chan struct{}, p *client.Publisher, rng *rand.Rand) map[string][]*client.Pending {
	sent := map[string][]*client.Pending{}
	for {
		for range 1 + rng.IntN(6) {
			key := "abcdefghijkl"[:rng.IntN(12)]
			m := client.Message{Key: []byte(key), Payload: fmt.Append(nil, len(sent[key]))}
			if m.Headers = []client.Header{{Name: "n", Value: m.Payload}}; test.ids {
				m.ID = key + string(m.Payload)
			}
			pending, err := p.Publish(t.Context(), m)
			if err != nil {
				t.Errorf("Publish: %v", err)
				return sent
			}
			sent[key] = append(sent[key], pending)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-stop:
			if err := p.Close(t.Context()); err != nil {
				t.Errorf("Close: %v", err)
			}
			return sent
		}
	}
}

// checkChains verifies that each key's chain contains its records in order, at the acknowledged offsets, and that the
// stream contains no other record.
func checkChains(t *testing.T, c *client.Client, sent map[string][]*client.Pending) {
	t.Helper()
	d, err := c.Describe(t.Context(), brokertest.StreamOf("s"), nil)
	layout := shardplan.Of(d.Count, d.Routing, d.Details)
	if err != nil || !layout.Routed {
		t.Fatalf("Describe: got %+v, %v, want a routed stream", layout, err)
	}
	shards, unexplained := make([][]client.Event, d.Count), 0
	for shard := range d.Count {
		if shards[shard], _, err = c.Read(t.Context(), brokertest.StreamOf("s"), client.ReadConfig{Shard: shard}); err != nil {
			t.Fatal(err)
		}
		unexplained += len(shards[shard])
	}
	for key, pendings := range sent {
		chain := layout.Chain([]byte(key))
		if key == "" {
			chain = []shardplan.Range{{End: shardplan.Open}}
		}
		var got, want []string
		for _, r := range chain {
			for _, e := range shards[r.Shard] {
				if string(e.Metadata.Key) == key && e.Offset >= r.Start && e.Offset < r.End {
					got = append(got, fmt.Sprintf("%s%s@%d", e.Payload, e.Metadata.Headers, e.Offset))
				}
			}
		}
		for i, pending := range pendings {
			receipt, err := pending.Wait(t.Context())
			if err != nil {
				t.Fatalf("record %d of key %q: %v", i, key, err)
			}
			want = append(want, fmt.Sprintf("%d%s@%d", i, []client.Header{{Name: "n", Value: []byte(strconv.Itoa(i))}}, receipt.Offset))
		}
		if unexplained -= len(got); !slices.Equal(got, want) {
			t.Fatalf("key %q in %v:\ngot  %v\nwant %v", key, chain, got, want)
		}
	}
	if unexplained != 0 {
		t.Errorf("got %d records outside their keys' chains, want 0", unexplained)
	}
}
