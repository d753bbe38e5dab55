package broker

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// What changes of a stream upstream counts at the relay once that has asked again: its owner and
// shards without interrupting subscribers, and its queue settings after a reset.
func TestRelayNoticesChangesOfAStream(t *testing.T) {
	t.Parallel()
	ctx, c, core, r := relayTest(t)
	relay := c.relay("relay", []*memberBroker{core}).start()
	through := relay.client()
	sub, err := through.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{ResumeTimeout: testWait})
	if err != nil {
		t.Fatal(err)
	}
	change := func(what admin.StreamChange) {
		t.Helper()
		if _, err := core.broker.Admin().UpdateStream(ctx, named("s"), what); err != nil {
			t.Fatal(err)
		}
		name := named("s").CatalogName()
		if relay.broker.streams.Get(name) == nil {
			return
		}
		if s, err := relay.broker.relay.upstream.Relay.Open(ctx, stream.Name(name)); err == nil {
			s.Refresh()
		}
	}
	object := func(b *memberBroker) string {
		namespace, name, err := b.broker.streamObject(ctx, devTenant, "default", "s")
		if err != nil {
			t.Fatal(err)
		}
		return namespace + "/" + name
	}
	published := 0
	goesOn := func(what string) {
		t.Helper()
		p := core.client()
		testkit.Eventually(t, what+": a record is taken", func() bool {
			_, err := p.Publish(ctx, streamOf("s"), client.Message{Payload: fmt.Append(nil, published)})
			return err == nil
		})
		r.expect(sub, published, 1)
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
	subs, err := relay.broker.Admin().Subscriptions(ctx, named("s"))
	if err != nil || len(subs) != 1 || subs[0].OnFull != "Block" {
		t.Errorf("readers: %+v, %v", subs, err)
	}
	change(admin.StreamChange{Shards: new(uint32(3))})
	testkit.Eventually(t, "there are three shards", func() bool {
		got, err := through.Shards(ctx, streamOf("s"))
		return err == nil && got.Count == 3
	})
}
