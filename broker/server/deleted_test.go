package server

import (
	"errors"
	"io"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// subscribeOffering subscribes to shard 0 with the given second feature word.
func (c *client) subscribeOffering(name string, hi wire.FeaturesHi) *events {
	c.t.Helper()
	k, n := c.open(), streamName(name)
	k.send(&wire.Auth{
		TenantID: testTenant, Token: "good", ClientFlags: new(allFlags),
		ClientFeatures: allFeatures | wire.FeatureExtended, ClientFeaturesHi: hi,
	})
	k.send(&wire.Subscribe{TenantID: n.Tenant, Namespace: n.Namespace, Stream: n.Stream})
	for _, want := range []string{"auth_ok", "subscribed"} {
		if m := k.message(); m.MessageType() != want {
			c.t.Fatalf("got %+v, want %s", m, want)
		}
	}
	return c.acceptEvents()
}

func TestStreamDeletedIsSentOnlyIfOffered(t *testing.T) {
	h := start(t, nil)
	st := h.memory("doomed", 1, nil)
	c := h.dial()
	offered, other := c.subscribeOffering("doomed", 0x2), c.subscribeOffering("doomed", 0x1)
	if err := shardsOf(st)[0].Close(t.Context(), stream.EndDeleted); err != nil {
		t.Fatal(err)
	}
	const want = `{"type":"stream_deleted","subscription_id":1}`
	if _, got := offered.frame(); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, e := range []*events{offered, other} {
		if _, b, err := e.next(); !errors.Is(err, io.EOF) {
			t.Errorf("subscription %d: got %q, %v, want FIN", e.id, b, err)
		}
	}
}
