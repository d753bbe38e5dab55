package server

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// tenantRetry is the delay suggested to a client whose tenant has no free connection or subscription.
	tenantRetry = time.Second
	// keepTenants is the number of tenants above which idle ones are forgotten.
	keepTenants = 1024
)

// tenant is one tenant's usage of this broker.
type tenant struct {
	name        string
	limit       TenantLimit
	partial     frameBudgets
	requests    requestBudgets
	connections int // guarded by tenants.mu

	mu            sync.Mutex
	subscriptions int
	rate          byteRate
}

func (s *Server) newTenant(name string, limit TenantLimit) *tenant {
	return &tenant{name: name, limit: limit, partial: newFrameBudgets(s.cfg.PartialFrameBytes / 2), requests: newRequestBudgets(requestBytes / 2)}
}

// tenants tracks the tenants that have connections or have recently published.
type tenants struct {
	mu     sync.Mutex // also guards connection.tenants
	byName map[string]*tenant
}

// join counts the connection against a tenant's limit, once, until leaveTenants.
func (c *connection) join(name string) (*tenant, *stream.Error) {
	if c.peer != nil {
		return c.peer.usage, nil
	}
	t, ok := c.srv.tenants.join(c, name)
	if !ok {
		return nil, c.srv.tenantLimited(t, refuseAfter(wire.CodeLimitExceeded, wire.ReasonTenantConnections, tenantRetry,
			fmt.Sprintf("tenant %q has reached its limit of %d connections", name, t.limit.Connections)))
	}
	return t, nil
}

func (ts *tenants) join(c *connection, name string) (*tenant, bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.byName[name]
	if t == nil {
		if ts.byName == nil {
			ts.byName = make(map[string]*tenant)
		} else if len(ts.byName) >= keepTenants {
			maps.DeleteFunc(ts.byName, func(_ string, t *tenant) bool { return t.idle() })
		}
		t = c.srv.newTenant(name, c.srv.cfg.TenantLimits.of(name))
		ts.byName[name] = t
	}
	if slices.Contains(c.tenants, t) {
		return t, true
	}
	if t.limit.Connections > 0 && t.connections >= t.limit.Connections {
		return t, false
	}
	t.connections++
	c.tenants = append(c.tenants, t)
	return t, true
}

// idle reports whether the tenant can be forgotten without forgiving a debt. The caller holds tenants.mu.
func (t *tenant) idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.connections == 0 && t.rate.owed(&t.limit, time.Now()) == 0
}

func (c *connection) leaveTenants() {
	c.srv.tenants.mu.Lock()
	defer c.srv.tenants.mu.Unlock()
	for _, t := range c.tenants {
		t.connections--
	}
}

// joinTenant is called after a successful authorization. A Kubernetes token can name any tenant, so authentication alone
// must not consume the limits of the tenant that it names.
func (s *session) joinTenant() (refusal *stream.Error) {
	if s.tenant == nil {
		s.tenant, refusal = s.conn.join(s.principal.Tenant)
	}
	return refusal
}

// addSubscription counts a subscription against the tenant's limit until removeSubscription.
func (t *tenant) addSubscription(s *Server) *stream.Error {
	t.mu.Lock()
	ok := t.limit.Subscriptions == 0 || t.subscriptions < t.limit.Subscriptions
	if ok {
		t.subscriptions++
	}
	t.mu.Unlock()
	if ok {
		return nil
	}
	return s.tenantLimited(t, refuseAfter(wire.CodeLimitExceeded, wire.ReasonTenantSubscriptions, tenantRetry,
		fmt.Sprintf("tenant %q has reached its limit of %d subscriptions", t.name, t.limit.Subscriptions)))
}

func (t *tenant) removeSubscription() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subscriptions--
}

// tenantLimited counts and logs a rejection, and returns it.
func (s *Server) tenantLimited(t *tenant, e *stream.Error) *stream.Error {
	s.m.Sessions.TenantRejected.With(metrics.TenantLimit(e.Reason)).Inc()
	s.log.Warn("tenant limit reached", slog.String("tenant", t.name), slog.String("reason", e.Reason))
	return e
}
