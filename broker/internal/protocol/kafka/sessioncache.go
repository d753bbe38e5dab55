package kafka

import (
	"container/list"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
)

const (
	// maxSessionCacheBytes limits all fetch sessions. A small memory budget lowers it, and a tenant may use half.
	maxSessionCacheBytes = 256 << 20
	// maxSessionBytes limits one session, so that small requests cannot build a much wider fetch than a full request can.
	maxSessionBytes = 16 << 20
	// evictableAfter is how long a session must be unused before another may evict it. Active consumers would otherwise evict
	// each other in turn, and pay for a full fetch and a new session each time.
	evictableAfter = 10 * time.Second
)

// sessionSlot holds the fetch session of one connection. No request can name the slot of another connection, and a
// connection cannot change its tenant, subject or namespace. A session is therefore usable only by its creator.
//
// sessionCache.mu guards the fields.
type sessionSlot struct {
	session *fetchSession // nil if there is none
	tenant  string
	charged int64
	usedAt  time.Time

	// These are the slot's elements in sessionCache.idle and tenantSessions.idle. They are nil while a fetch uses the session.
	idle, idleInTenant *list.Element
}

// tenantSessions is a tenant's part of the cache.
type tenantSessions struct {
	bytes int64
	idle  list.List // of *sessionSlot, least recently used first
}

// sessionCache limits the memory of the fetch sessions of all connections. A session belongs to its connection's goroutine
// from acquire or admit until release or remove. At other times, any goroutine may evict it.
type sessionCache struct {
	budget  *memory.Budget
	limit   *memory.Share
	metrics *metrics.Kafka

	mu       sync.Mutex
	bytes    int64
	byTenant map[string]*tenantSessions // without tenants that have no session
	idle     list.List                  // of *sessionSlot, least recently used first
}

func newSessionCache(budget *memory.Budget, m *metrics.Kafka) *sessionCache {
	return &sessionCache{budget: budget, limit: budget.Share(maxSessionCacheBytes, 16), metrics: m, byTenant: make(map[string]*tenantSessions)}
}

// acquire returns the slot's session if it has the ID, and otherwise nil.
func (c *sessionCache) acquire(slot *sessionSlot, id int32) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slot.session == nil || slot.session.id != id {
		return nil
	}
	c.removeFromIdle(slot)
	return slot.session
}

// release ends a fetch's use of the slot's session.
func (c *sessionCache) release(slot *sessionSlot, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	slot.usedAt, slot.idle = now, c.idle.PushBack(slot)
	slot.idleInTenant = c.byTenant[slot.tenant].idle.PushBack(slot)
}

// admit puts a new session into an empty slot, and reports whether the bytes that it is about to have fit.
func (c *sessionCache) admit(slot *sessionSlot, s *fetchSession, bytes int64, tenant string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	slot.tenant = tenant
	if !c.charge(slot, bytes, now) {
		c.metrics.FetchSessionsRefused.Inc()
		return false
	}
	slot.session = s
	c.metrics.FetchSessions.Inc()
	return true
}

// resize charges the current size of an acquired session. If that does not fit, it evicts the session and returns false.
func (c *sessionCache) resize(slot *sessionSlot, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.charge(slot, slot.session.bytes, now) {
		return true
	}
	c.evict(slot)
	return false
}

// remove empties a slot. It returns the session, or nil if there was none.
func (c *sessionCache) remove(slot *sessionSlot) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := slot.session
	if s != nil {
		c.drop(slot)
	}
	return s
}

// charge sets a slot's charge, evicting unused sessions if necessary, and reports whether it succeeded. It requires mu.
func (c *sessionCache) charge(slot *sessionSlot, bytes int64, now time.Time) bool {
	if bytes > min(maxSessionBytes, c.limit.Current()/2) {
		return false
	}
	growth := bytes - slot.charged
	for growth > 0 {
		candidates := c.evictionCandidates(slot.tenant, growth)
		if candidates == nil {
			break
		}
		oldest := oldestIn(candidates)
		if oldest == nil || now.Sub(oldest.usedAt) < evictableAfter {
			return false
		}
		c.evict(oldest)
	}
	c.add(slot, growth)
	return true
}

// evictionCandidates returns the idle sessions whose eviction would help a tenant's sessions to grow, or nil if the growth
// already fits. It requires mu.
func (c *sessionCache) evictionCandidates(tenant string, growth int64) *list.List {
	if own := c.byTenant[tenant]; own != nil && own.bytes+growth > c.limit.Current()/2 {
		return &own.idle
	}
	if growth > c.available() {
		return &c.idle
	}
	return nil
}

// available returns the bytes by which all sessions may grow. They leave the last of the budget to readers and
// subscriptions, which unlike sessions have no fallback. It requires mu.
func (c *sessionCache) available() int64 {
	spare := c.budget.LimitFor(memory.Subscriptions) - c.budget.Used(memory.Subscriptions) - c.budget.Guaranteed()/2
	return min(c.limit.Current()-c.bytes, spare)
}

// oldestIn returns the first slot of a list of idle sessions, or nil if the list is empty.
func oldestIn(idle *list.List) *sessionSlot {
	if idle.Len() == 0 {
		return nil
	}
	slot, _ := idle.Front().Value.(*sessionSlot)
	return slot
}

// removeFromIdle requires mu.
func (c *sessionCache) removeFromIdle(slot *sessionSlot) {
	c.idle.Remove(slot.idle)
	c.byTenant[slot.tenant].idle.Remove(slot.idleInTenant)
	slot.idle, slot.idleInTenant = nil, nil
}

// evict requires mu.
func (c *sessionCache) evict(slot *sessionSlot) {
	c.drop(slot)
	c.metrics.FetchSessionsEvicted.Inc()
}

// drop requires mu.
func (c *sessionCache) drop(slot *sessionSlot) {
	if slot.idle != nil {
		c.removeFromIdle(slot)
	}
	c.add(slot, -slot.charged)
	slot.session = nil
	c.metrics.FetchSessions.Dec()
}

// add requires mu.
func (c *sessionCache) add(slot *sessionSlot, bytes int64) {
	slot.charged += bytes
	c.bytes += bytes
	own := c.byTenant[slot.tenant]
	if own == nil {
		own = new(tenantSessions)
		c.byTenant[slot.tenant] = own
	}
	own.bytes += bytes
	if own.bytes == 0 {
		delete(c.byTenant, slot.tenant)
	}
	c.budget.Charge(memory.Subscriptions, bytes)
}
