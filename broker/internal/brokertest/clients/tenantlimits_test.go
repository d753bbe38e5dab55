package clients

import (
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// tenantLimits is a scenario of TestEveryMetricTracksItsEvent.
func tenantLimits(t *testing.T, w *metricsTracker) {
	n := w.start(t, func(c *broker.Config) {
		c.TenantLimits.Default = broker.TenantLimit{Connections: 2, Subscriptions: 1, PublishBytesPerSecond: 1000}
	})
	n.create("s")
	limited := func(m wire.Message, reason string) {
		t.Helper()
		if e, ok := m.(*wire.ErrorMsg); !ok || e.Code != "limit_exceeded" || e.Retry != "retry_after" || e.Detail.Reason != reason {
			t.Fatalf("got %+v, want %s", m, reason)
		}
		n.want(series{`felix_tenant_rejections_total{reason="` + reason + `"}`: 1})
	}
	c, k, third := n.dial(), n.peer().session(n.token), n.peer()
	_, m := third.auth(simcluster.Tenant, n.token)
	limited(m, wire.ReasonTenantConnections)
	n.subscribe(c, "s", client.Latest())
	subscribe := func() wire.Message {
		k.write(wire.AppendMessage(nil, &wire.Subscribe{TenantID: simcluster.Tenant, Namespace: "default", Stream: "s"}))
		_, m := k.next()
		return m
	}
	limited(subscribe(), wire.ReasonTenantSubscriptions)
	testkit.Must(t, c.Close())
	testkit.Eventually(t, "a free connection", func() bool {
		_, m := third.auth(simcluster.Tenant, n.token)
		return m.MessageType() == "auth_ok"
	})
	if m := subscribe(); m.MessageType() != "subscribed" {
		t.Errorf("after the first subscription ended: %+v", m)
	}

	publish := func(size int, want string) {
		t.Helper()
		k.send("demo", size)
		if got := k.outcome(); got != want {
			t.Fatalf("publish of %d bytes: got %s, want %s", size, got, want)
		}
	}
	testkit.Eventually(t, "a delayed publish", func() bool {
		publish(400, "ok")
		return n.since("felix_tenant_throttled_seconds_total") > 0
	})
	publish(1<<20, "ok")
	publish(1, "overloaded")
	n.want(series{`felix_tenant_rejections_total{reason="tenant_publish_rate"}`: 1})
}
