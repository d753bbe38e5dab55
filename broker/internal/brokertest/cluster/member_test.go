package cluster

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestThreeBrokersServeOneStream(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Quorum", "Durable", "Memory"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := brokertest.NewCluster(t)
				a := brokertest.AddMember(c, "a").Start()
				b := brokertest.AddMember(c, "b").Start()
				z := brokertest.AddMember(c, "z").Start()
				c.AwaitInSync()
				knows := func(b *simcluster.Node, name string) {
					testkit.Eventually(t, b.Name+" knows the stream", func() bool {
						_, err := b.Broker().Admin().Stream(t.Context(), brokertest.Named(name))
						return err == nil
					})
				}
				name := "s-" + map[string]string{"Quorum": "q", "Durable": "d", "Memory": "m"}[durability]
				ctx := brokertest.Bounded(t)
				st, created, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Durability: durability, Shards: 2}, "")
				if err != nil || !created {
					t.Fatalf("created %v, %v", created, err)
				}
				knows(b, name)
				knows(z, name)
				t.Logf("%+v", st)
				for i, from := range []*simcluster.Node{a, b, z} {
					got, err := from.Client().Publish(ctx, brokertest.StreamOf(name), client.Message{Payload: fmt.Append(nil, i)})
					if err != nil || got.Offset != uint64(i) {
						t.Fatalf("publish through %s: %+v, %v", from.Name, got, err)
					}
				}
				for _, from := range []*simcluster.Node{a, b, z} {
					sub, err := from.Client().Subscribe(ctx, brokertest.StreamOf(name), client.SubscribeConfig{Start: client.Earliest()})
					if err != nil {
						t.Fatalf("subscribe through %s: %v", from.Name, err)
					}
					for i := range 3 {
						e, err := sub.Next(ctx)
						if err != nil || string(e.Payload) != fmt.Sprint(i) {
							t.Fatalf("record %d through %s: %q, %v", i, from.Name, e.Payload, err)
						}
					}
					_ = sub.Close()
				}
				if err := b.Broker().Admin().DeleteStream(ctx, brokertest.Named(name)); err != nil {
					t.Fatal(err)
				}
				if _, err := z.Broker().Admin().Stream(ctx, brokertest.Named(name)); err == nil {
					testkit.Eventually(t, "the stream is gone everywhere", func() bool {
						_, err := z.Broker().Admin().Stream(ctx, brokertest.Named(name))
						return err != nil
					})
				}
			})
		})
	}
}

func TestMemberKeepsMisreadName(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := brokertest.AddMember(brokertest.NewCluster(t), "false").Start()
		b.Stop()
		b.Config.NodeID = "no"
		if got := brokertest.ConfigOf(b.Start().Broker()).NodeID; got != "false" {
			t.Errorf("got node %q, want false", got)
		}
	})
}
