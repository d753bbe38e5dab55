package kafkagroups

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/memory"
	"felix.dev/felix/broker/internal/notify"
	"felix.dev/felix/broker/wire"
)

const (
	// maxBytes limits the memory of all groups. A tenant can use half of it, and a small memory budget lowers it.
	maxBytes = 256 << 20
	// groupOverhead estimates the memory of a group without members.
	groupOverhead = 2 << 10
	// rejoinWindow is how long a cluster's new coordinator delays rebalances. It is the default heartbeat interval of
	// most clients. Without it, the first member to rejoin would receive partitions that the others are still reading.
	rejoinWindow = 3 * time.Second
	// termCheckInterval is how often a waiting request checks that this broker is still the coordinator.
	termCheckInterval = time.Second
)

// Namespace is the scope of a group's name.
type Namespace struct{ Tenant, Namespace string }

type groupKey struct {
	Namespace

	name string
}

// entry is a group with its timer and waiters.
type entry struct {
	*group

	key     groupKey
	epoch   uint64 // see wire.KafkaFence
	charged int64
	changed notify.Signal
	timer   *time.Timer
	timerAt time.Time
}

// Coordinator serves the membership of Kafka groups. It is safe for concurrent use.
type Coordinator struct {
	memory *memory.Budget
	leads  func() (term uint64, ok bool)

	mu        sync.Mutex
	groups    map[groupKey]*entry
	term      uint64
	notBefore time.Time // end of the term's rejoinWindow
	epoch     uint64    // the highest epoch so far
	bytes     int64
	tenants   map[string]int64 // bytes by tenant
}

// NewCoordinator returns a coordinator that serves groups while leads reports true, and forgets them when the term
// changes. The term of a standalone broker is 0. The leads function must not block.
func NewCoordinator(budget *memory.Budget, leads func() (term uint64, ok bool)) *Coordinator {
	c := &Coordinator{memory: budget, leads: leads, groups: make(map[groupKey]*entry), tenants: make(map[string]int64)}
	c.nextEpoch(time.Now())
	return c
}

// Close forgets all groups and stops their timers.
func (c *Coordinator) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropAll()
}

// Serve executes a valid join, sync, heartbeat, leave, commit or describe, and may retain the request's slices. It
// returns a pending result only after wire.KafkaWait, or when ctx ends.
func (c *Coordinator) Serve(ctx context.Context, request *wire.KafkaGroup) *wire.KafkaGroupResult {
	m, end := *request, time.Now().Add(wire.KafkaWait)
	for {
		r, changed := c.step(&m)
		if !r.Pending || !time.Now().Before(end) {
			return &r
		}
		m.Member.ID = r.MemberID
		select {
		case <-changed:
		case <-time.After(termCheckInterval):
		case <-ctx.Done():
			return &r
		}
	}
}

// step executes a request once. If the result is pending, the channel is closed when the request is worth repeating.
func (c *Coordinator) step(m *wire.KafkaGroup) (r result, changed <-chan struct{}) {
	term, leads := c.leads()
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if !c.enterTerm(term, leads, now) {
		return result{Code: codeNotCoordinator}, nil
	}
	key := groupKey{Namespace{m.TenantID, m.Namespace}, m.Group}
	e := c.groups[key]
	if e == nil {
		e = &entry{group: newGroup(c.notBefore), key: key, epoch: c.epoch}
		c.groups[key] = e
	}
	c.update(e, now, func() {
		if r.Need = e.need(m); r.Need == nil {
			r = e.apply(m, input{now: now, free: c.free(e), newID: newMemberID})
		}
	})
	if m.Op == wire.KafkaCommit && r.Code == 0 {
		r.Fence = wire.KafkaFence{Term: c.term, Epoch: e.epoch}
	}
	if r.Pending {
		changed = e.changed.Next()
	}
	return r, changed
}

func newMemberID(prefix string) string { return prefix + "-" + rand.Text() }

// need returns the group's streams if a request that presents no member's ID lacks permission on one of them.
func (g *group) need(m *wire.KafkaGroup) []string {
	if m.Op == wire.KafkaDescribe || m.Op == wire.KafkaLeave && m.Member.ID == "" || m.Op == wire.KafkaJoin && g.members[m.Member.ID] == nil {
		return Need(m, slices.Sorted(maps.Keys(g.streams)))
	}
	return nil
}

// Need returns streams, or nil if the request was authorized for all of them.
func Need(m *wire.KafkaGroup, streams []string) []string {
	granted := slices.Concat(m.Granted, m.Member.Streams)
	slices.Sort(granted)
	for _, s := range streams {
		if _, ok := slices.BinarySearch(granted, s); !ok {
			return streams
		}
	}
	return nil
}

func (g *group) apply(m *wire.KafkaGroup, in input) result {
	switch m.Op {
	case wire.KafkaJoin:
		return g.join(m, in)
	case wire.KafkaSync:
		return g.sync(m, in)
	case wire.KafkaHeartbeat:
		return g.heartbeat(m, in)
	case wire.KafkaLeave:
		return g.leave(m, in)
	case wire.KafkaCommit:
		return g.checkCommit(m, in)
	case wire.KafkaDescribe:
		return result{Info: g.describe(m.Group)}
	default:
		return result{Code: codeInvalidRequest}
	}
}

// enterTerm forgets the groups of an earlier term, and reports whether this broker is the coordinator in the given one.
func (c *Coordinator) enterTerm(term uint64, leads bool, now time.Time) bool {
	switch {
	case term < c.term: // the caller read the term before it waited for the lock
		return false
	case !leads:
		c.dropAll()
	case term > c.term:
		c.dropAll()
		c.term, c.notBefore = term, now.Add(rejoinWindow)
	}
	return leads
}

// nextEpoch follows the clock, so that epochs also increase when a standalone broker restarts.
func (c *Coordinator) nextEpoch(now time.Time) uint64 {
	c.epoch = max(c.epoch+1, uint64(max(now.UnixMicro(), 0)))
	return c.epoch
}

// free returns the number of bytes by which a group may grow.
func (c *Coordinator) free(e *entry) int64 {
	limit := c.memory.Scale(maxBytes, 16)
	free := min(limit-c.bytes, limit/2-c.tenants[e.key.Tenant], c.memory.LimitFor(memory.Subscriptions)-c.memory.Used(memory.Subscriptions))
	if e.charged == 0 {
		free -= groupOverhead
	}
	return free
}

// update applies a group's timeouts and then calls change. It then brings the epoch, waiters, memory and timer up to date.
func (c *Coordinator) update(e *entry, now time.Time, change func()) {
	generation, changes := e.generation, e.changes
	e.tick(now)
	change()
	if e.unused() {
		c.drop(e)
		return
	}
	if e.generation != generation {
		e.epoch = c.nextEpoch(now)
	}
	if e.changes != changes {
		e.changed.Notify()
	}
	c.charge(e, groupOverhead+e.bytes)
	switch {
	case e.due.IsZero() || e.due.Equal(e.timerAt):
	case e.timer == nil:
		e.timer = time.AfterFunc(e.due.Sub(now), func() { c.wake(e) })
	default:
		e.timer.Reset(e.due.Sub(now))
	}
	e.timerAt = e.due
}

func (c *Coordinator) wake(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[e.key] == e {
		e.timerAt = time.Time{}
		c.update(e, time.Now(), func() {})
	}
}

func (c *Coordinator) charge(e *entry, size int64) {
	n := size - e.charged
	if n == 0 {
		return
	}
	e.charged, c.bytes = size, c.bytes+n
	if c.tenants[e.key.Tenant] += n; c.tenants[e.key.Tenant] == 0 {
		delete(c.tenants, e.key.Tenant)
	}
	c.memory.Charge(memory.Subscriptions, n)
}

func (c *Coordinator) drop(e *entry) {
	delete(c.groups, e.key)
	c.charge(e, 0)
	e.changed.Notify()
	if e.timer != nil {
		e.timer.Stop()
	}
}

func (c *Coordinator) dropAll() {
	for _, e := range c.groups {
		c.drop(e)
	}
}

// Active returns the groups of a namespace that have members, by name and without their members.
func (c *Coordinator) Active(ns Namespace) map[string]wire.KafkaGroupInfo {
	term, leads := c.leads()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enterTerm(term, leads, time.Now())
	active := make(map[string]wire.KafkaGroupInfo)
	for key, e := range c.groups {
		if key.Namespace == ns && len(e.members) > 0 {
			active[key.name] = e.summary(key.name)
		}
	}
	return active
}
