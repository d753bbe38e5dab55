package server

import (
	"context"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

type fakeProxy struct {
	mixed atomic.Bool
	fed   atomic.Pointer[stream.Shard]
	calls atomic.Int64
}

func (p *fakeProxy) Available() bool { return !p.mixed.Load() }

func (p *fakeProxy) Mirror(context.Context, *stream.Stream, uint32) (stream.Place, error) {
	p.calls.Add(1)
	return p.fed.Load(), nil
}

// startProxy serves the stream s, which b1 leads.
func startProxy(t *testing.T, always bool) (*harness, *fakeProxy) {
	t.Helper()
	p := &fakeProxy{}
	h := start(t, func(c *Config) {
		inCluster(c)
		c.Proxy, c.AlwaysProxy = p, always
	})
	h.dir.brokers = []wire.Broker{{NodeID: "b1", Addr: "b1.example:5000"}}
	p.fed.Store(shardsOf(h.memory("mirror", 1, nil))[0])
	h.places("s", &fakePlace{
		elsewhere: stream.Elsewhere{NodeID: "b1", Addr: "b1.example:5000"}, owner: &stream.Owner{NodeID: "b1", Addr: "b1.example:5000"},
	})
	return h, p
}

func TestProxyOrRedirect(t *testing.T) {
	for name, c := range map[string]struct {
		always, mixed         bool
		offer                 wire.FeaturesHi
		token, proxyFor, want string
	}{
		"requested":              {offer: wire.FeatureHiProxy, token: "reader", proxyFor: "b1", want: "subscribed"},
		"leader has changed":     {offer: wire.FeatureHiProxy, token: "reader", proxyFor: "b2", want: "not_leader"},
		"no permission":          {offer: wire.FeatureHiProxy, token: "writer", proxyFor: "b1", want: "error"},
		"mixed cluster":          {mixed: true, offer: wire.FeatureHiProxy, token: "reader", proxyFor: "b1", want: "not_leader"},
		"default":                {token: "reader", want: "not_leader"},
		"always":                 {always: true, token: "reader", want: "subscribed"},
		"always, no permission":  {always: true, token: "writer", want: "error"},
		"always, mixed cluster":  {always: true, mixed: true, token: "reader", want: "not_leader"},
		"always, client decides": {always: true, offer: wire.FeatureHiProxy, token: "reader", want: "not_leader"},
	} {
		t.Run(name, func(t *testing.T) {
			h, p := startProxy(t, c.always)
			p.mixed.Store(c.mixed)
			k := h.dial().open()
			k.send(&wire.Auth{
				TenantID: testTenant, Token: c.token, ClientFlags: new(allFlags),
				ClientFeatures: allFeatures | wire.FeatureExtended, ClientFeaturesHi: c.offer,
			})
			if ok, _ := k.message().(*wire.AuthOK); ok == nil || ok.ServerFeaturesHi != c.offer {
				t.Fatalf("authentication returned %+v", ok)
			}
			k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s", ProxyFor: c.proxyFor})
			if got := k.message(); got.MessageType() != c.want || (p.calls.Load() > 0) != (c.want == "subscribed") {
				t.Errorf("got %+v after %d fed shard lookups, want %s", got, p.calls.Load(), c.want)
			}
		})
	}
}

func TestAlwaysProxySendsNoAddresses(t *testing.T) {
	h, _ := startProxy(t, true)
	k := h.dial().authed()
	k.send(&wire.Topology{})
	if view, ok := k.message().(*wire.TopologyView); !ok || len(view.Brokers) > 0 {
		t.Errorf("topology: %+v", view)
	}
	k.send(&wire.ShardOwners{TenantID: testTenant, Namespace: "default", Name: "s", Kind: wire.OwnersOfStream, RequestID: 1})
	k.want(&wire.ShardOwnersView{RequestID: 1, Owners: []wire.ShardOwner{{}}})
	k.publish(publish(1, "s", "x"))
	if a := k.ack(); !a.OK || a.HasOwner {
		t.Errorf("acknowledgement: %+v", a)
	}
}
