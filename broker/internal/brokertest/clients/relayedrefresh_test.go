package clients

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// What changes of a stream upstream counts at the relay once that has asked again: its owner and
// shards without interrupting subscribers, and its queue settings after a reset.
func TestRelayNoticesChangesOfAStream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		through := relay.Client()
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		change := func(what admin.StreamChange) {
			t.Helper()
			if _, err := core.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), what); err != nil {
				t.Fatal(err)
			}
			name := brokertest.Named("s").CatalogName()
			if parts.Of(relay.Broker()).Streams.Get(name) == nil {
				return
			}
			if s, err := parts.Of(relay.Broker()).Upstream.Relay.Open(ctx, stream.Name(name)); err == nil {
				s.Refresh()
			}
		}
		object := func(b *simcluster.Node) string {
			namespace, name, err := parts.Of(b.Broker()).StreamObject(ctx, simcluster.Tenant, "default", "s")
			if err != nil {
				t.Fatal(err)
			}
			return namespace + "/" + name
		}
		published := 0
		goesOn := func(what string) {
			t.Helper()
			p := core.Client()
			testkit.Eventually(t, what+": a record is taken", func() bool {
				_, err := p.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: fmt.Append(nil, published)})
				return err == nil
			})
			brokertest.ExpectNumbers(t, sub, published, 1)
			published++
		}
		goesOn("at first")
		for _, owner := range []admin.Owner{{Namespace: "team", Name: "orders", UID: "1"}, {Namespace: "other", Name: "s", UID: "2"}, {}} {
			change(admin.StreamChange{Owner: &owner})
			want := object(core)
			if got := object(relay); got != want || owner.Name != "" && want != owner.Namespace+"/"+owner.Name {
				t.Errorf("of %+v the relay asks about %s, the core about %s", owner, got, want)
			}
			goesOn("after a change of the owner")
		}
		change(admin.StreamChange{Queue: &admin.Queue{OnFull: "Block"}})
		goesOn("after a change of the queue")
		subs, err := relay.Broker().Admin().Subscriptions(ctx, brokertest.Named("s"))
		if err != nil || len(subs) != 1 || subs[0].OnFull != "Block" {
			t.Errorf("readers: %+v, %v", subs, err)
		}
		change(admin.StreamChange{Shards: new(uint32(3))})
		testkit.Eventually(t, "there are three shards", func() bool {
			got, err := through.Shards(ctx, brokertest.StreamOf("s"))
			return err == nil && got.Count == 3
		})
	})
}
