package server

import (
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

func TestByteRate(t *testing.T) {
	limit := &TenantLimit{PublishBytesPerSecond: 100, PublishBurstBytes: 200}
	var r byteRate
	for i, step := range []struct {
		second int64
		bytes  int
		wait   time.Duration
		ok     bool
	}{
		{0, 200, 0, true},
		{0, 100, 0, true},
		{0, 1000, time.Second, true}, // larger than the burst
		{1, 100, 10 * time.Second, false},
		{9, 100, 2 * time.Second, true}, // the rejected publish was not charged
		{1000, 300, 0, true},
		{1000, 1, time.Second, true}, // idle time earns at most the burst
	} {
		if wait, ok := r.reserve(limit, time.Unix(step.second, 0), step.bytes, 2*time.Second); wait != step.wait || ok != step.ok {
			t.Errorf("step %d: got %v, %v", i, wait, ok)
		}
	}
}

func TestUnauthorizedClientDoesNotUseTenantsLimit(t *testing.T) {
	a := newFakeAuth()
	a.tokens["kube"] = auth.NewJudged("denied", testTenant, "other", newFakeAuthorizer())
	a.tokens["guest"] = auth.NewJudged("allowed", testTenant, "other", newFakeAuthorizer(subscribeS))
	h := start(t, func(c *Config) {
		c.Auth, c.TenantLimits = a, TenantLimits{Default: TenantLimit{Connections: 1}, Tenants: map[string]TenantLimit{"other": {}}}
	})
	h.memory("s", 1, nil)
	denied := h.dial().authedJudged()
	denied.send(subscribeTo("s"))
	denied.wantError(wire.CodeForbidden)
	h.dial().authed()
	guest := h.dial().authedAs("guest", allFlags, allFeatures)
	guest.send(subscribeTo("s"))
	guest.wantError(wire.CodeLimitExceeded)
}
