package server

import (
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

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
