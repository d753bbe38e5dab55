package broker_test

import (
	"context"
	"fmt"
	"testing"

	"felix.dev/felix/broker/admin"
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
				c := newCluster(t)
				a := addMember(c, "a").Start()
				b := addMember(c, "b").Start()
				z := addMember(c, "z").Start()
				c.AwaitInSync()
				knows := func(b *simcluster.Node, name string) {
					testkit.Eventually(t, b.Name+" knows the stream", func() bool {
						_, err := b.Broker().Admin().Stream(t.Context(), named(name))
						return err == nil
					})
				}
				name := "s-" + map[string]string{"Quorum": "q", "Durable": "d", "Memory": "m"}[durability]
				ctx := bounded(t)
				st, created, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: durability, Shards: 2}, "")
				if err != nil || !created {
					t.Fatalf("created %v, %v", created, err)
				}
				knows(b, name)
				knows(z, name)
				t.Logf("%+v", st)
				for i, from := range []*simcluster.Node{a, b, z} {
					got, err := from.Client().Publish(ctx, streamOf(name), client.Message{Payload: fmt.Append(nil, i)})
					if err != nil || got.Offset != uint64(i) {
						t.Fatalf("publish through %s: %+v, %v", from.Name, got, err)
					}
				}
				for _, from := range []*simcluster.Node{a, b, z} {
					sub, err := from.Client().Subscribe(ctx, streamOf(name), client.SubscribeConfig{Start: client.Earliest()})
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
				if err := b.Broker().Admin().DeleteStream(ctx, named(name)); err != nil {
					t.Fatal(err)
				}
				if _, err := z.Broker().Admin().Stream(ctx, named(name)); err == nil {
					testkit.Eventually(t, "the stream is gone everywhere", func() bool {
						_, err := z.Broker().Admin().Stream(ctx, named(name))
						return err != nil
					})
				}
			})
		})
	}
}

// keyedPublisher returns a function that publishes consecutive numbers, each with its own key so that every shard gets
// some, and counts them in published. It is idempotent, so retries after a leader change cause no duplicates.
func keyedPublisher(ctx context.Context, t *testing.T, through *client.Client, stream string, published *int) func(n int) {
	t.Helper()
	p, err := through.NewPublisher(streamOf(stream), client.PublisherConfig{Idempotent: true})
	if err != nil {
		t.Fatal(err)
	}
	return func(n int) {
		t.Helper()
		for range n {
			text := fmt.Append(nil, *published)
			pending, err := p.Publish(ctx, client.Message{Payload: text, Key: text, Keyed: true})
			if err == nil {
				_, err = pending.Wait(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
			*published++
		}
	}
}

func TestMemberKeepsMisreadName(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := addMember(newCluster(t), "false").Start()
		b.Stop()
		b.Config.NodeID = "no"
		if got := b.Start().Broker().Config().NodeID; got != "false" {
			t.Errorf("got node %q, want false", got)
		}
	})
}
