package kafkagroups

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/background"
)

const (
	// maxBytes limits the memory of all groups. A tenant can use half of it, and a small memory budget lowers it.
	maxBytes = 256 << 20
	// reservedShare is the fraction of that limit that is reserved for each tenant, as a divisor. The memory that tenants
	// use beyond it is limited to three quarters, so the reserves of 16 tenants always fit. A share that shrank with the
	// number of tenants would fail running groups, because each rebalance frees and charges their assignments again.
	reservedShare = 64
	// groupOverhead estimates the memory of a group without members.
	groupOverhead = 2 << 10
	// rejoinWindow is how long a cluster's new coordinator delays the rebalances of groups that were not stored. It is the
	// default heartbeat interval of most clients. Without it, the first member to rejoin would receive partitions that
	// the others are still reading.
	rejoinWindow = 3 * time.Second
	// termCheckInterval is how often Run and a waiting request check whether this broker is the coordinator.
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

	key              groupKey
	coordinatorEpoch uint64 // see wire.KafkaFence
	charged          int64
	changed          notify.Signal
	timer            *time.Timer
	timerAt          time.Time
}

// Coordinator serves the membership of Kafka groups. It is safe for concurrent use.
type Coordinator struct {
	memory     *memory.Budget
	leads      func() (term uint64, ok bool)
	store      *Store
	log        *slog.Logger
	background *background.Tracker
	work       chan struct{} // wakes Run
	progress   notify.Signal // groups were loaded, stored or forgotten

	mu               sync.Mutex
	backlog          *backlog // nil until the term's groups are loaded
	wanted           bool     // whether a request has waited for the load
	groups           groupTable
	emptied          emptiedGroups
	term             uint64
	notBefore        time.Time // end of the term's rejoinWindow
	coordinatorEpoch uint64    // the highest epoch so far
	bytes            int64
	tenants          map[string]int64 // bytes by tenant
	shared           int64            // sum of the tenants' bytes beyond their reserves
}

// NewCoordinator returns a coordinator that serves groups while leads reports true and Run is running. The term of a
// standalone broker is 0. The leads function must not block. If store is nil, groups end with the term.
func NewCoordinator(budget *memory.Budget, store *Store, log *slog.Logger, tracker *background.Tracker, leads func() (term uint64, ok bool)) *Coordinator {
	if store == nil {
		store = &Store{State: catalog.New} // a catalog that is not finalized receives no writes
	}
	c := &Coordinator{
		memory: budget, leads: leads, store: store, log: log, background: tracker, work: make(chan struct{}, 1),
		groups: make(groupTable), tenants: make(map[string]int64),
	}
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
		r, changed := c.step(ctx, &m)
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
func (c *Coordinator) step(ctx context.Context, m *wire.KafkaGroup) (r result, changed <-chan struct{}) {
	key := groupKey{Namespace{m.TenantID, m.Namespace}, m.Group}
	var b *backlog
	var ticket uint64
	code := c.whenLoaded(ctx, func() {
		r, changed = c.execute(key, m)
		b, ticket = c.backlog, c.backlog.tickets[key]
	})
	if ticket != 0 && revealsChange(m, &r) {
		stored := false
		code = c.await(ctx, func() bool {
			stored = b.stored >= ticket
			return stored || c.backlog != b
		})
		if code == 0 && !stored {
			code = codeNotCoordinator
		}
	}
	if code != 0 {
		return result{Code: code}, nil
	}
	return r, changed
}

// revealsChange reports whether a result must wait until the group is stored, so that no later coordinator contradicts
// it. The members of the current generation heartbeat and commit without waiting.
func revealsChange(m *wire.KafkaGroup, r *result) bool {
	if m.Op == wire.KafkaHeartbeat || m.Op == wire.KafkaCommit {
		return m.Generation < 0 || r.Code != 0 && r.Code != codeRebalanceInProgress
	}
	return m.Op != wire.KafkaDescribe
}

// execute is the part of step that holds mu.
func (c *Coordinator) execute(key groupKey, m *wire.KafkaGroup) (r result, changed <-chan struct{}) {
	e, now := c.groups.get(key), time.Now()
	if e == nil && m.Op == wire.KafkaJoin && len(c.backlog.keys) >= maxBacklog {
		return result{Code: codeCoordinatorNotAvailable}, nil
	}
	if e == nil {
		e = &entry{group: newGroup(c.notBefore), key: key, coordinatorEpoch: c.coordinatorEpoch}
		c.groups.add(e)
	}
	c.update(e, now, func() {
		if r.Need = e.need(m); r.Need == nil {
			r = e.apply(m, input{now: now, free: c.free(e), newID: newMemberID})
		}
	})
	if m.Op == wire.KafkaCommit && r.Code == 0 && r.Need == nil {
		r.Fence = wire.KafkaFence{Term: c.term, Epoch: e.coordinatorEpoch}
	}
	if r.Pending {
		changed = e.changed.Next()
	}
	return r, changed
}

func newMemberID(prefix string) string { return prefix + "-" + rand.Text() }

// MayHaveReplacedLeader reports whether the leader in the result of a join can be an earlier ID of the same static member.
func MayHaveReplacedLeader(instance string, r *wire.KafkaGroupResult) bool {
	return instance != "" && r.Info.Leader != r.MemberID && strings.HasPrefix(r.Info.Leader, instance+"-")
}

// RenewsSession reports whether a request other than a join can keep its sender in the group.
func RenewsSession(m *wire.KafkaGroup) bool {
	return m.Op == wire.KafkaHeartbeat || m.Op == wire.KafkaSync || m.Op == wire.KafkaCommit
}

// need returns the streams that a request must be authorized for, or nil if it is. These are the group's streams for a
// request without a member's ID. To stay in the group, a member needs its own streams.
func (g *group) need(m *wire.KafkaGroup) []string {
	switch k := g.members[m.Member.ID]; {
	case m.Op == wire.KafkaDescribe, m.Op == wire.KafkaLeave && m.Member.ID == "", m.Op == wire.KafkaJoin && k == nil:
		return Need(m, slices.Sorted(maps.Keys(g.streams)))
	case k != nil && RenewsSession(m) && !slices.Equal(m.Granted, k.Streams):
		return Need(m, k.Streams)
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

// lock acquires mu, forgets the groups of an earlier term, and reports whether this broker is the coordinator.
func (c *Coordinator) lock() bool {
	term, leads := c.leads()
	c.mu.Lock()
	switch {
	case term < c.term: // the term changed during the wait for the lock
		return false
	case !leads:
		c.dropAll()
	case term > c.term:
		c.dropAll()
		c.term, c.notBefore = term, time.Now().Add(rejoinWindow)
	}
	return leads
}

// nextEpoch follows the clock, so that epochs also increase when a standalone broker restarts.
func (c *Coordinator) nextEpoch(now time.Time) uint64 {
	c.coordinatorEpoch = max(c.coordinatorEpoch+1, uint64(max(now.UnixMicro(), 0)))
	return c.coordinatorEpoch
}

func (c *Coordinator) limit() int64 { return min(maxBytes, c.memory.Limit()/16) }

// free returns the number of bytes by which a group may grow.
func (c *Coordinator) free(e *entry) int64 {
	limit, used := c.limit(), c.tenants[e.key.Tenant]
	share := max(limit/reservedShare-used, 0) + max(limit/4*3-c.shared, 0)
	free := min(share, limit-c.bytes, limit/2-used, c.memory.LimitFor(memory.Subscriptions)-c.memory.Used(memory.Subscriptions))
	if e.charged == 0 {
		free -= groupOverhead
	}
	return free
}

// update applies a group's timeouts and then calls change. It then brings the backlog, epoch, waiters, memory and
// timer up to date.
func (c *Coordinator) update(e *entry, now time.Time, change func()) {
	generation, changes := e.generation, e.changes
	e.tick(now)
	change()
	if e.changes != changes {
		e.changed.Notify()
		c.backlog.add(e.key)
		c.wakeWorker()
	}
	if e.lastStreams != nil {
		c.emptied.add(&emptiedGroup{key: e.key, protocolType: e.protocolType, streams: e.lastStreams, at: now})
		e.lastStreams = nil
	}
	if e.unused() {
		c.drop(e)
		return
	}
	if e.generation != generation {
		e.coordinatorEpoch = c.nextEpoch(now)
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
	c.lock()
	defer c.mu.Unlock()
	if c.groups.get(e.key) == e {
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
	excess := c.tenants[e.key.Tenant] - c.limit()/reservedShare
	c.shared += max(excess+n, 0) - max(excess, 0)
	if c.tenants[e.key.Tenant] += n; c.tenants[e.key.Tenant] == 0 {
		delete(c.tenants, e.key.Tenant)
	}
	c.memory.Charge(memory.Subscriptions, n)
}

func (c *Coordinator) drop(e *entry) {
	c.groups.remove(e.key)
	c.charge(e, 0)
	e.changed.Notify()
	if e.timer != nil {
		e.timer.Stop()
	}
}

func (c *Coordinator) dropAll() {
	c.backlog, c.emptied = nil, emptiedGroups{}
	c.progress.Notify()
	for _, namespace := range c.groups {
		for _, e := range namespace {
			c.drop(e)
		}
	}
}

// Active returns the groups of a namespace that have members, by name and without their members, or a Kafka error code.
// If only is not empty, it omits the other groups.
func (c *Coordinator) Active(ctx context.Context, ns Namespace, only string) (map[string]wire.KafkaGroupInfo, int16) {
	active := make(map[string]wire.KafkaGroupInfo)
	return active, c.whenLoaded(ctx, func() {
		add := func(e *entry) {
			if e != nil && len(e.members) > 0 {
				active[e.key.name] = e.summary(e.key.name)
			}
		}
		if only != "" {
			add(c.groups.get(groupKey{ns, only}))
			return
		}
		for _, e := range c.groups[ns] {
			add(e)
		}
	})
}
