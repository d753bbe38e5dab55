package kafka

import (
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/testkit"
)

func TestSessionCacheLimits(t *testing.T) {
	const mib = 1 << 20
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	budget := memory.New(128*mib, nil) // 8 MiB for sessions, and 4 MiB for each tenant
	cache, now := newSessionCache(budget, &m.Kafka), sessionStart
	admit := func(what, tenant string, bytes int64, want bool) *sessionSlot {
		t.Helper()
		slot := new(sessionSlot)
		if got := cache.admit(slot, newFetchSession(1), bytes, tenant, now); got != want {
			t.Fatalf("admit %s: got %v, want %v", what, got, want)
		}
		return slot
	}
	inUse := admit("a first session", "a", 3*mib, true)
	admit("more than the tenant's half", "a", 2*mib, false)
	older, newer := admit("another tenant", "b", 2*mib, true), admit("a third tenant", "c", 2*mib, true)
	cache.release(older, now)
	cache.release(newer, now.Add(time.Second))
	admit("more than the cache holds", "d", 2*mib, false)

	now = now.Add(time.Hour)
	admit("a session that can never fit", "d", 5*mib, false)
	last := admit("a session beside unused ones", "d", 2*mib, true)
	if got := [3]bool{inUse.session != nil, older.session != nil, newer.session != nil}; got != [3]bool{true, false, true} {
		t.Errorf("remaining sessions in use, least recently used and unused: got %v, want all but the second", got)
	}
	for _, slot := range []*sessionSlot{inUse, older, newer, last} {
		cache.remove(slot)
	}
	if got := budget.Used(memory.Subscriptions); got != 0 || len(cache.byTenant) != 0 {
		t.Errorf("empty cache: got %d bytes and %d tenants, want none", got, len(cache.byTenant))
	}

	budget.Charge(memory.Subscriptions, budget.LimitFor(memory.Subscriptions)-mib)
	admit("a session into the memory that readers need", "a", mib/2, false)
}

func TestTenantAtItsSessionLimitEvictsOnlyItsOwnSessions(t *testing.T) {
	const mib = 1 << 20
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	cache := newSessionCache(memory.New(128*mib, nil), &m.Kafka) // 8 MiB for sessions, and 4 MiB for each tenant
	var other, unused, inUse, replacement, refused sessionSlot
	cache.admit(&other, newFetchSession(1), mib, "b", sessionStart)
	cache.admit(&unused, newFetchSession(1), 2*mib, "a", sessionStart)
	cache.admit(&inUse, newFetchSession(1), 2*mib, "a", sessionStart)
	cache.release(&other, sessionStart)
	cache.release(&unused, sessionStart.Add(time.Second))

	later := sessionStart.Add(time.Hour)
	if !cache.admit(&replacement, newFetchSession(1), 2*mib, "a", later) || unused.session != nil {
		t.Error("new session of a tenant at its limit: got no replacement of the tenant's unused session, want one")
	}
	if cache.admit(&refused, newFetchSession(1), mib, "a", later) {
		t.Error("new session of a tenant whose sessions are all in use: got it admitted, want it refused")
	}
	if other.session == nil {
		t.Error("another tenant's session: got it evicted, want it kept, because the cache is not full")
	}
}
