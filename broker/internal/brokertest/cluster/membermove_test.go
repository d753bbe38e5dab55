package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Draining moves everything off a broker: Raft replicas and leaderships, Durable shards with their records, and Memory
// shards.
func TestDrainMovesAllReplicasAndShards(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		b := brokertest.AddMember(c, "b").Start()
		z := brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		through := a.Client()
		const shards, records = 6, 40
		for _, durability := range []string{"Quorum", "Durable", "Memory"} {
			spec := admin.StreamSpec{Name: brokertest.Named("s-" + durability), Durability: durability, Shards: shards}
			if _, _, err := a.Broker().Admin().CreateStream(ctx, spec, ""); err != nil {
				t.Fatal(err)
			}
		}
		offsets := map[string]uint64{}
		publish := func(durability string, n int) {
			for i := range n {
				key := fmt.Append(nil, i%17)
				got, err := through.Publish(ctx, brokertest.StreamOf("s-"+durability), client.Message{Payload: []byte(durability), Key: key, Keyed: true})
				if err != nil {
					t.Fatalf("publish %d to %s: %v", i, durability, err)
				}
				offsets[durability] = max(offsets[durability], got.Offset)
			}
		}
		for _, durability := range []string{"Quorum", "Durable", "Memory"} {
			publish(durability, records)
		}
		if brokertest.Holdings(t, a, "b") == "" {
			t.Fatal("the broker to drain holds nothing to begin with")
		}
		if err := parts.Of(a.Broker()).Cluster.SetDraining(ctx, "b", true); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "nothing is on the drained broker", func() bool { return brokertest.Holdings(t, a, "b") == "" })
		testkit.Eventually(t, "nothing of the groups is on the drained broker's disk", func() bool {
			return len(brokertest.Glob(b, datadir.StreamsDir, "*/*/s-Quorum/*/*/*.log")) == 0
		})
		b.Stop()
		for _, durability := range []string{"Quorum", "Durable"} {
			n := 0
			for shard := range uint32(shards) {
				n += brokertest.CountRecords(ctx, t, z, "s-"+durability, shard)
			}
			if n != records {
				t.Errorf("%s: %d records of %d are there", durability, n, records)
			}
			publish(durability, 20)
		}
		publish("Memory", 20)
		if err := parts.Of(a.Broker()).Cluster.Remove(ctx, "b", false); err != nil {
			t.Error(err)
		}
	})
}

// A standalone broker bootstraps a cluster with its existing streams.
func TestSingleBrokerGrowsIntoACluster(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a")
		member := a.Config.Cluster
		a.Config.Cluster = nil
		a.Start()
		ctx := brokertest.Bounded(t)
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("old"), Durability: "Durable"}, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Client().Publish(ctx, brokertest.StreamOf("old"), client.Message{Payload: []byte("before")}); err != nil {
			t.Fatal(err)
		}
		a.Stop()
		a.Config.Cluster = member
		a.Start()
		b := brokertest.AddMember(c, "b").Start()
		z := brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		got, err := b.Client().Publish(ctx, brokertest.StreamOf("old"), client.Message{Payload: []byte("after")})
		if err != nil || got.Offset != 1 {
			t.Fatalf("publish through a broker that joined: %+v, %v", got, err)
		}
		if n := brokertest.CountRecords(ctx, t, z, "old", 0); n != 2 {
			t.Errorf("%d records of 2 are there", n)
		}
	})
}

// A stopping broker transfers its leaderships. Its clients continue on other brokers without loss or duplicates.
func TestClientsFailOverWhenLeaderStops(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		brokers := c.Members()
		ctx := brokertest.Bounded(t)
		if _, _, err := brokers[0].Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("roll"), Durability: "Quorum"}, ""); err != nil {
			t.Fatal(err)
		}
		through := c.Dial(brokers)
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("roll"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = sub.Close() }()
		p, err := through.NewPublisher(brokertest.StreamOf("roll"), client.PublisherConfig{Idempotent: true})
		if err != nil {
			t.Fatal(err)
		}
		roll := make(chan struct{})
		go func() {
			defer close(roll)
			for _, b := range brokers {
				b.Stop()
				b.Start()
				c.AwaitInSync()
			}
		}()
		published := make(chan error, 1)
		go func() { published <- publishUntil(ctx, p, roll) }()
		for i := 0; ; i++ {
			e, err := sub.Next(ctx)
			if err == nil && string(e.Payload) == theEnd {
				t.Logf("%d records while each broker was restarted", i)
				break
			}
			if err != nil || string(e.Payload) != fmt.Sprint(i) {
				t.Fatalf("record %d: %q at %d, %v", i, e.Payload, e.Offset, err)
			}
		}
		if err := <-published; err != nil {
			t.Error(err)
		}
	})
}

const theEnd = "the end"

// publishUntil publishes numbers until done is closed, and then an end marker.
func publishUntil(ctx context.Context, p *client.Publisher, done <-chan struct{}) error {
	for i := 0; ; i++ {
		select {
		case <-done:
			if _, err := p.Publish(ctx, client.Message{Payload: []byte(theEnd)}); err != nil {
				return err
			}
			return p.Close(ctx)
		default:
		}
		if _, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, i)}); err != nil {
			return fmt.Errorf("publish %d: %w", i, err)
		}
		time.Sleep(2 * time.Millisecond)
	}
}
