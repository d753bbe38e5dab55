package server

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestAddedShardsEndSubscribersThatCannotFollow(t *testing.T) {
	watchers := make(chan func(*stream.Stream), 2)
	h := start(t, func(c *Config) {
		c.Watch = func(_ stream.Name, changed func(*stream.Stream)) func() {
			watchers <- changed
			return func() {}
		}
	})
	st := h.memory("growing", 1, nil)
	c := h.dial()
	follows, other := c.subscribeOffering("growing", wire.FeatureHiResharding), c.subscribeOffering("growing", 0xF)
	if len(watchers) != 1 {
		t.Fatalf("%d subscriptions watch the stream, want 1", len(watchers))
	}
	(<-watchers)(stream.NewStream(st.Name, st.Incarnation, st.Durability, st.Routing, slices.Repeat(st.Places(), 2)))
	_, b := other.frame()
	m, err := wire.DecodeMessage(b)
	if e, ok := m.(*wire.ErrorMsg); !ok || e.Retry != "fatal" || e.Detail == nil || e.Detail.Reason != "shards_added" {
		t.Errorf("got %s, %v, want a fatal error with reason shards_added", b, err)
	}
	c.authed().publish(publish(1, "growing", "a"))
	if got := follows.read(1); len(got) != 1 {
		t.Errorf("got %v, want one record", got)
	}
}

func TestAddedShardsKeepSubscriberOfChosenShard(t *testing.T) {
	watchers := make(chan func(*stream.Stream), 1)
	h := start(t, func(c *Config) {
		c.Watch = func(_ stream.Name, changed func(*stream.Stream)) func() {
			watchers <- changed
			return func() {}
		}
	})
	st := h.memory("growing", 2, nil)
	c := h.dial()
	sub := c.subscribeOffering("growing", 0xF)
	(<-watchers)(stream.NewStream(st.Name, st.Incarnation, st.Durability, st.Routing, slices.Repeat(st.Places(), 2)))
	c.authed().publish(publish(1, "growing", "a"))
	if got := sub.read(1); len(got) != 1 {
		t.Errorf("got %v, want one record", got)
	}
}

func TestPublishWidthWiderThanTheStreamIsRejected(t *testing.T) {
	h := start(t, nil)
	h.memory("narrow", 1, nil)
	k := h.dial().authed()
	k.send(&wire.PublishWidth{TenantID: testTenant, Namespace: "default", Stream: "narrow", Shards: 2})
	p := publish(1, "narrow", "x")
	p.Keyed, p.Key, p.Idempotent = true, []byte("k"), true
	k.publish(p)
	k.wantPublishError(1, wire.CodeShardUnavailable)
}
