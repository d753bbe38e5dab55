package server

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestPublishWindowOrdersAcknowledgements(t *testing.T) {
	const publishWindow = 256
	h := start(t, nil)
	slow := h.held("slow")
	h.memory("fast", 1, nil)
	k := h.dial().open()
	k.send(&wire.Auth{TenantID: testTenant, Token: "good", ClientFlags: new(allFlags), ClientFeatures: allFeatures | wire.FeaturePublishPipeline})
	if ok := service.As[*wire.AuthOK](k.message()); ok.PublishWindow == nil || *ok.PublishWindow != publishWindow {
		t.Fatalf("got %+v", ok)
	}
	names := []string{"slow", "fast", "missing"}
	const n = 2 * publishWindow
	for i := range uint64(n) {
		k.publish(publish(i+1, names[i%3], "x"))
		if i == 2 {
			k.alive() // other responses are not held back
		}
	}
	slow.release()
	for i := range uint64(n) {
		if a := k.ack(); a.RequestID != i+1 || a.OK != (i%3 != 2) {
			t.Fatalf("acknowledgement %d is %+v", i+1, a)
		}
	}
}

func TestExplicitShardOverridesTheKey(t *testing.T) {
	h := start(t, nil)
	shards := shardsOf(h.memory("s", 3, nil))
	k := h.dial().authed()
	m := &wire.PublishIdempotent{TenantID: testTenant, Namespace: "default", Stream: "s", Key: []byte("k"), Records: wire.RecordsOf(nil)}
	for i, shard := range shards {
		m.Shard = new(uint32(i))
		k.send(m)
		k.want(&wire.PublishOK{Offset: new(uint64(0))})
		if shard.Mark() != 1 {
			t.Errorf("shard %d has %d records", i, shard.Mark())
		}
	}
	m.Shard = new(uint32(3))
	k.send(m)
	if e := service.As[*wire.PublishError](k.message()); e.Code != "invalid_request" {
		t.Errorf("got %+v", e)
	}
}

func TestQueueCapacityIsClamped(t *testing.T) {
	h := start(t, nil)
	shard := shardsOf(h.memory("s", 1, nil))[0]
	c := h.dial()
	for i, tt := range []struct{ asked, granted uint32 }{{0, 1}, {7, 7}, {1 << 31, 4096}} {
		got, _ := c.mustSubscribe(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s", QueueCapacity: &tt.asked})
		if *got.QueueCapacity != tt.granted || shard.Subscriptions()[i].QueueEntries != int(tt.granted) {
			t.Errorf("%+v: granted %d", tt, *got.QueueCapacity)
		}
	}
}

type fakeInspector []stream.SubscriptionInfo

func (f fakeInspector) InspectSubscriptions() []stream.SubscriptionInfo { return f }

func (fakeInspector) InspectShard(*wire.ShardInspect) (wire.ShardView, error) {
	return wire.ShardView{Shards: 2}, nil
}

func TestInspectionIsPagedAndLimitedToTheTenant(t *testing.T) {
	tokens := newFakeAuth()
	tokens.tokens["viewer"] = auth.NewPrincipal("vera", testTenant, []string{"node.view:cluster:*"})
	h := start(t, func(cfg *Config) {
		cfg.Auth, cfg.Inspector = tokens, fakeInspector{
			{ID: 1, Stream: streamName("b")},
			{ID: 2, Stream: stream.Name{Tenant: "other"}},
			{ID: 3, Stream: streamName("a"), Shard: 1, Dropped: 1},
			{ID: 4, Stream: streamName("a"), Principal: "t1/rita"},
		}
	})
	c := h.dial()
	k := c.authed()
	k.send(&wire.SubscriptionsList{})
	k.wantError(wire.CodeForbidden)

	k = c.authedAs("viewer", allFlags, allFeatures)
	k.send(&wire.ShardInspect{TenantID: "other"})
	k.wantError(wire.CodeForbidden)
	k.send(&wire.ShardInspect{TenantID: testTenant})
	k.want(&wire.ShardInspectInfo{View: wire.ShardView{Shards: 2}})
	for filter, want := range map[wire.SubscriptionFilter][]uint64{{}: {4, 3, 1}, {Dropping: true}: {3}, {Principal: new("rita")}: {4}} {
		var got []uint64
		for m := (&wire.SubscriptionsList{Filter: filter, Limit: 1}); got == nil || m.Cursor != nil; {
			k.send(m)
			page := service.As[*wire.SubscriptionsListInfo](k.message())
			got, m.Cursor = append(got, page.Subscriptions[0].SubscriberID), page.NextCursor
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", filter, got, want)
		}
	}
}
