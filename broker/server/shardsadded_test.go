package server

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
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

func TestPublishWidthPinsOnlyIdempotentBatches(t *testing.T) {
	h := start(t, func(*Config) {})
	grown, other, recreated := h.memory("s", 4, nil), h.memory("other", 4, nil), h.memory("narrow", 1, nil)
	for _, c := range []struct {
		declared   string
		st         *stream.Stream
		idempotent bool
		want       uint32
	}{{"s", grown, true, 2}, {"s", grown, false, 0}, {"s", other, true, 0}, {"narrow", recreated, true, 0}} {
		var s session
		testkit.Must(t, s.publishWidth(&wire.PublishWidth{Namespace: "default", Stream: c.declared, Shards: 2}))
		if got, err := s.pinnedShards(c.st, true, c.idempotent); got != c.want || (err != nil) != (c.st == recreated) {
			t.Errorf("%s, idempotent %t: got %d, %v, want %d", c.st.Name, c.idempotent, got, err, c.want)
		}
	}
}
