package fairqueue

import (
	"cmp"
	"container/list"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const (
	// minWorkersToReserve is the smallest number of workers of which two are reserved.
	minWorkersToReserve = 4
	// changesPerPoll is the number of changes that may overtake a share's oldest poll.
	changesPerPoll = 8
)

// shareKey identifies the requests of one namespace for one FelixBroker.
type shareKey struct {
	broker    types.NamespacedName
	namespace string
}

// usage is the use of the workers by a FelixBroker or by a namespace.
type usage struct {
	shares   int    // that refer to this usage
	running  int    // reconciles
	lastTurn uint64 // scheduler.turn when a request was last served, or when the first one arrived
}

// share has the requests of a shareKey. It exists while any of them is queued or running.
type share struct {
	key               shareKey
	broker, namespace *usage
	changes, polls    list.List // of reconcile.Request, oldest first
	running           int
	overtakes         int // changes served since the last poll
}

func (s *share) isEmpty() bool { return s.changes.Len() == 0 && s.polls.Len() == 0 }

// queuedPoll locates a request in a share's polls.
type queuedPoll struct {
	share   *share
	element *list.Element
}

// scheduler implements workqueue.Queue, the storage of client-go's work queue.
//
// That queue lets a worker sleep while Len returns 0, so Len counts only the requests that may start now. No wake-up is
// needed when a held request becomes eligible: that happens in finish, whose worker asks for its next request anyway.
type scheduler struct {
	workers  int
	brokerOf func(reconcile.Request) types.NamespacedName

	mu         sync.Mutex // guards the fields below
	turn       uint64     // counts arrivals and served requests
	shares     map[shareKey]*share
	brokers    map[types.NamespacedName]*usage
	namespaces map[string]*usage
	announced  map[reconcile.Request]bool // changes that Push or Touch has not seen yet
	polls      map[reconcile.Request]queuedPoll
	running    map[reconcile.Request]*share
}

func newScheduler(workers int, brokerOf func(reconcile.Request) types.NamespacedName) *scheduler {
	return &scheduler{
		workers: workers, brokerOf: brokerOf,
		shares: map[shareKey]*share{}, brokers: map[types.NamespacedName]*usage{}, namespaces: map[string]*usage{},
		announced: map[reconcile.Request]bool{}, polls: map[reconcile.Request]queuedPoll{}, running: map[reconcile.Request]*share{},
	}
}

// announceChange makes the next Push or Touch of a request treat it as a change.
func (o *scheduler) announceChange(req reconcile.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announced[req] = true
}

// Push stores a request that is neither queued nor running.
func (o *scheduler) Push(req reconcile.Request) {
	key := shareKey{broker: o.brokerOf(req), namespace: req.Namespace}
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.shares[key]
	if s == nil {
		o.turn++
		s = &share{key: key, broker: retain(o.brokers, key.broker, o.turn), namespace: retain(o.namespaces, key.namespace, o.turn)}
		o.shares[key] = s
	}
	if o.announced[req] {
		s.changes.PushBack(req)
	} else {
		o.polls[req] = queuedPoll{share: s, element: s.polls.PushBack(req)}
	}
	delete(o.announced, req)
}

// Touch is called when a queued request is added again. A change replaces a poll.
func (o *scheduler) Touch(req reconcile.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if poll, ok := o.polls[req]; ok && o.announced[req] {
		poll.share.polls.Remove(poll.element)
		poll.share.changes.PushBack(req)
		delete(o.polls, req)
	}
	delete(o.announced, req)
}

// Len returns the number of requests that may start now.
func (o *scheduler) Len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := 0
	for _, s := range o.shares {
		if o.mayStart(s) {
			n += s.changes.Len() + s.polls.Len()
		}
	}
	return n
}

// mayStart reports whether a share may take a free worker. o.mu must be held.
func (o *scheduler) mayStart(s *share) bool {
	switch free := o.workers - len(o.running); {
	case o.workers < minWorkersToReserve || free > 2:
		return true
	case free == 2:
		return s.running == 0
	default:
		return s.broker.running == 0
	}
}

// Pop removes the next request and counts it as running. Len must have returned more than 0.
func (o *scheduler) Pop() reconcile.Request {
	o.mu.Lock()
	defer o.mu.Unlock()
	var next *share
	for _, s := range o.shares {
		eligible := !s.isEmpty() && o.mayStart(s)
		if eligible && (next == nil || compareShares(s, next) < 0) {
			next = s
		}
	}
	req := next.pop()
	delete(o.polls, req)
	o.running[req] = next
	next.addRunning(1)
	o.turn++
	next.broker.lastTurn, next.namespace.lastTurn = o.turn, o.turn
	return req
}

// compareShares sorts the share that is served first before the other.
func compareShares(a, b *share) int {
	return cmp.Or(
		cmp.Compare(a.broker.running+a.namespace.running, b.broker.running+b.namespace.running),
		cmp.Compare(a.namespace.lastTurn, b.namespace.lastTurn),
		cmp.Compare(a.broker.lastTurn, b.broker.lastTurn),
	)
}

func (s *share) pop() reconcile.Request {
	from := &s.changes
	if s.polls.Len() > 0 {
		s.overtakes++
	}
	if s.changes.Len() == 0 || s.overtakes > changesPerPoll {
		from, s.overtakes = &s.polls, 0
	}
	req, _ := from.Remove(from.Front()).(reconcile.Request)
	return req
}

func (s *share) addRunning(n int) {
	s.running += n
	s.broker.running += n
	s.namespace.running += n
}

// finish frees the worker of a running request.
func (o *scheduler) finish(req reconcile.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.running[req]
	if s == nil {
		return
	}
	delete(o.running, req)
	s.addRunning(-1)
	if s.running == 0 && s.isEmpty() {
		delete(o.shares, s.key)
		release(o.brokers, s.key.broker)
		release(o.namespaces, s.key.namespace)
	}
}

// retain returns the usage of a key for a new share. A new usage has the given turn, which is the last in line.
func retain[K comparable](all map[K]*usage, key K, turn uint64) *usage {
	if all[key] == nil {
		all[key] = &usage{lastTurn: turn}
	}
	all[key].shares++
	return all[key]
}

func release[K comparable](all map[K]*usage, key K) {
	all[key].shares--
	if all[key].shares == 0 {
		delete(all, key)
	}
}
