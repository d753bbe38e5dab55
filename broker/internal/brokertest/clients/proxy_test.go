package clients

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// balancer is the host of the TCP forwarders.
const balancer = "balancer"

// hiddenCluster is three brokers that advertise closed ports. One TCP forwarder leads to a, or to b once a has stopped.
type hiddenCluster struct {
	*simcluster.Cluster

	t       *testing.T
	a, b, z *simcluster.Node
	addr    string
}

func newHiddenCluster(t *testing.T, change ...func(*broker.Config)) *hiddenCluster {
	t.Helper()
	c := &hiddenCluster{Cluster: brokertest.NewCluster(t), t: t}
	c.addr = c.Net.FreeAddr(balancer)
	change = append([]func(*broker.Config){func(cfg *broker.Config) { cfg.Advertise = c.Net.FreeAddr(balancer) }}, change...)
	c.a = brokertest.AddMember(c.Cluster, "a", change...).Start()
	c.b = brokertest.AddMember(c.Cluster, "b", change...).Start()
	c.z = brokertest.AddMember(c.Cluster, "z", change...).Start()
	c.AwaitInSync()
	testkit.ForwardTCP(t, c.Net.Host(balancer), c.addr, c.a.Config.Listen, c.b.Config.Listen)
	return c
}

func (c *hiddenCluster) client() *client.Client {
	return c.a.Client(func(cfg *client.Config) { cfg.Addrs, cfg.Transport = []string{c.addr}, client.TransportTCP })
}

func (c *hiddenCluster) create(name, durability string, shards uint32) {
	c.t.Helper()
	_, _, err := c.a.Broker().Admin().CreateStream(brokertest.Bounded(c.t), admin.StreamSpec{Name: brokertest.Named(name), Durability: durability, Shards: shards}, "")
	testkit.Must(c.t, err)
}

// createProxied creates the Quorum stream s with the Block policy, so that followers serve it from a fed shard.
func (c *hiddenCluster) createProxied(shards uint32) {
	c.t.Helper()
	brokertest.CreateStream(c.t, c.a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: shards, Queue: admin.Queue{OnFull: "Block"}})
}

// lead makes a broker the leader of all groups.
func (c *hiddenCluster) lead(to *simcluster.Node) {
	c.t.Helper()
	m := c.a.Broker()
	for _, g := range parts.Of(m).Cluster.State().Groups() {
		testkit.Eventually(c.t, to.Name+" leads", func() bool {
			leader, _, _ := parts.Of(m).Cluster.Leader(g.ID)
			if leader != to.Name {
				_ = parts.Of(m).ClusterAPI.TransferLeader(brokertest.Bounded(c.t), g.ID, to.Name) // retried
			}
			return leader == to.Name
		})
	}
}

func (c *hiddenCluster) subscribe(through *client.Client, name string, shard uint32) *client.Subscription {
	c.t.Helper()
	sub, err := through.Subscribe(brokertest.Bounded(c.t), brokertest.StreamOf(name), client.SubscribeConfig{Shard: shard, Start: client.Earliest()})
	testkit.Must(c.t, err)
	return sub
}

// expect reads the subscription's share of KeyedPublisher's records in [from, to).
func (c *hiddenCluster) expect(sub *client.Subscription, shards client.Shards, from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		want := fmt.Sprint(i)
		if wire.ShardOf([]byte(want), true, shards.Count, shards.Routing) != sub.Shard() {
			continue
		}
		if e, err := sub.Next(brokertest.Bounded(c.t)); err != nil || string(e.Payload) != want || e.Gap != 0 {
			c.t.Fatalf("shard %d: got %q with gap %d, %v; want %s", sub.Shard(), e.Payload, e.Gap, err, want)
		}
	}
}

func (c *hiddenCluster) shards(through *client.Client, name string) client.Shards {
	c.t.Helper()
	shards, err := through.Shards(brokertest.Bounded(c.t), brokertest.StreamOf(name))
	testkit.Must(c.t, err)
	return shards
}

// subscribers counts a broker's subscriptions.
func (c *hiddenCluster) subscribers(at *simcluster.Node) (clients, brokers int) {
	all, err := at.Broker().Admin().Subscriptions(brokertest.Bounded(c.t), admin.Name{})
	testkit.Must(c.t, err)
	for _, s := range all {
		if strings.Contains(s.Principal, "/broker:") {
			brokers++
		}
	}
	return len(all) - brokers, brokers
}

func TestOneAddressAcrossLeaderChanges(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		const shardCount, clientCount = 4, 3
		c.createProxied(shardCount)
		c.lead(c.z)
		var subs []*client.Subscription
		for range clientCount {
			through := c.client()
			for shard := range uint32(shardCount) {
				subs = append(subs, c.subscribe(through, "s", shard))
			}
		}
		published, writer := 0, c.client()
		publish, shards := brokertest.KeyedPublisher(t.Context(), t, writer, "s", &published), c.shards(writer, "s")
		round := func() {
			t.Helper()
			from := published
			publish(24)
			for _, sub := range subs {
				c.expect(sub, shards, from, published)
			}
		}
		round()
		testkit.Eventually(t, "each shard crosses the cluster once", func() bool {
			c.lead(c.z) // the balancer may have moved it
			round()
			atProxy, _ := c.subscribers(c.a)
			direct, proxies := c.subscribers(c.z)
			return atProxy == len(subs) && direct == 0 && proxies == shardCount
		})
		for _, to := range []*simcluster.Node{c.b, c.a, c.z} {
			c.lead(to)
			round()
		}
		c.z.Stop()
		round()
		c.z.Start()
		c.AwaitInSync()
		c.lead(c.z)
		c.a.Stop()
		round()
		c.expect(c.subscribe(c.client(), "s", 1), shards, 0, published)
	})
}

func TestOneAddressServesAllPublishers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		through := c.client()
		for _, durability := range []string{"Quorum", "Durable", "Memory"} {
			// Reusing the name checks that fed shards do not outlive their stream.
			c.create("s", durability, 3)
			shards := c.shards(through, "s")
			subs := []*client.Subscription{c.subscribe(through, "s", 0), c.subscribe(through, "s", 1), c.subscribe(through, "s", 2)}
			for i, cfg := range []client.PublisherConfig{{}, {Unacked: true}, {AtLeastOnce: true}, {Idempotent: true}} {
				p, err := through.NewPublisher(brokertest.StreamOf("s"), cfg)
				testkit.Must(t, err)
				for n := range 12 {
					text := fmt.Append(nil, 12*i+n)
					_, err := p.Publish(brokertest.Bounded(t), client.Message{Payload: text, Key: text, Keyed: true})
					testkit.Must(t, err)
				}
				testkit.Must(t, p.Close(brokertest.Bounded(t)))
				for _, sub := range subs {
					c.expect(sub, shards, 12*i, 12*i+12)
				}
			}
			testkit.Must(t, c.a.Broker().Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")))
			for _, sub := range subs {
				if _, err := sub.Next(brokertest.Bounded(t)); !errors.Is(err, io.EOF) {
					t.Fatalf("%s, shard %d after deletion: %v, want EOF", durability, sub.Shard(), err)
				}
			}
		}
	})
}

func TestProxyServesAddedShardsAtASharedAddress(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const shared = "127.0.0.1:5000"
		c := newHiddenCluster(t, func(cfg *broker.Config) { cfg.Advertise = shared })
		testkit.ForwardTCP(t, c.Net.Host(balancer), shared, c.a.Config.Listen)
		c.create("s", "Quorum", 1)
		c.lead(c.z)
		through, published := c.client(), 0
		first := c.subscribe(through, "s", 0)
		_, err := c.a.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		brokertest.KeyedPublisher(brokertest.Bounded(t), t, through, "s", &published)(12)
		c.expect(first, c.shards(through, "s"), 0, published)
		c.expect(c.subscribe(through, "s", 1), c.shards(through, "s"), 0, published)
	})
}

func TestProxiedSubscriberReturnsToTheLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		c.create("s", "Quorum", 1)
		c.lead(c.z)
		through, published := c.client(), 0
		sub, shards := c.subscribe(through, "s", 0), c.shards(through, "s")
		publish := brokertest.KeyedPublisher(t.Context(), t, through, "s", &published)
		// The first leader stays unreachable.
		testkit.ForwardTCP(t, c.Net.Host(balancer), c.b.Config.Advertise, c.b.Config.Listen)
		testkit.Eventually(t, "the subscriber is at the leader", func() bool {
			c.lead(c.b)
			publish(1)
			c.expect(sub, shards, published-1, published)
			proxied, _ := c.subscribers(c.a)
			direct, _ := c.subscribers(c.b)
			return proxied == 0 && direct == 1
		})
		testkit.Eventually(t, "a new subscriber starts at the leader", func() bool {
			c.lead(c.b)
			other := c.client()
			c.subscribe(other, "s", 0) // never read, so it cannot switch
			return slices.ContainsFunc(other.Connections(), func(i client.Info) bool { return i.Addr == c.b.Config.Advertise && i.Subscriptions == 1 })
		})
	})
}

func TestRequestsDoNotWaitForAnUnreachableConfiguredLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, stream := newHiddenCluster(t), client.Stream{Namespace: "default", Name: "s"}
		c.create("s", "Quorum", 1)
		c.lead(c.z)
		leader := c.z.Config.Advertise
		through := c.a.Client(func(cfg *client.Config) { cfg.Addrs, cfg.Transport = []string{c.addr, leader}, client.TransportAuto })
		read := func() {
			_, _, err := through.Read(brokertest.Bounded(t), stream, client.ReadConfig{})
			testkit.Must(t, err)
		}
		read()

		began := time.Now()
		for range 10 {
			read()
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("ten reads through the proxy: took %v, want less than a second", took)
		}

		time.Sleep(2 * client.DefaultDialTimeout) // so that only a new dial can connect
		testkit.ForwardTCP(t, c.Net.Host(balancer), leader, c.z.Config.Listen)
		testkit.Eventually(t, "the client connects to the leader", func() bool {
			read()
			return slices.ContainsFunc(through.Connections(), func(i client.Info) bool { return i.Addr == leader })
		})
	})
}
