package simcluster

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestRecordsSurviveEachWayToEndABroker(t *testing.T) {
	testkit.Long(t)
	for name, transport := range map[string]client.Transport{"quic": client.TransportQUIC, "tcp": client.TransportTCP} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := Start(t, 3, func(cfg *broker.Config) { cfg.Cluster.Groups = 2 })
				ctx, stream := t.Context(), client.Stream{Namespace: "default", Name: "s"}
				over := func(cfg *client.Config) { cfg.Transport = transport }
				spec := admin.StreamSpec{Name: admin.Name{Tenant: Tenant, Namespace: "default", Stream: "s"}, Durability: "Quorum"}
				_, _, err := c.Node("n1").Admin().CreateStream(ctx, spec, "")
				testkit.Must(t, err)
				publisher, err := c.Dial(c.Members(), over).NewPublisher(stream, client.PublisherConfig{Idempotent: true})
				testkit.Must(t, err)
				published := 0
				for _, end := range []func(*Node){(*Node).Stop, (*Node).Kill, (*Node).PowerOff, (*Node).ReplaceVolume} {
					for _, n := range c.Members() {
						end(n)
						pending, err := publisher.Publish(ctx, client.Message{Payload: fmt.Append(nil, published)})
						testkit.Must(t, err)
						_, err = pending.Wait(ctx)
						testkit.Must(t, err)
						published++
						n.Start()
						c.AwaitInSync()
					}
				}
				sub, err := c.AddRelay("relay", c.Members()).Start().Client(over).Subscribe(ctx, stream, client.SubscribeConfig{Start: client.Earliest()})
				testkit.Must(t, err)
				for i := range published {
					if e, err := sub.Next(ctx); err != nil || string(e.Payload) != fmt.Sprint(i) {
						t.Fatalf("record %d: %q, %v", i, e.Payload, err)
					}
				}
			})
		})
	}
}
