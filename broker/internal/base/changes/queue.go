package changes

import (
	"container/heap"
	"sync"
	"time"
)

// SweepInterval is the longest time between two sweeps of a queue that is in use.
const SweepInterval = 10 * time.Minute

// maxPending limits the memory of a queue whose loop has stopped taking keys, to about 8 MiB for the names of streams. A
// sweep replaces the keys beyond it.
const maxPending = 1 << 16

// Queue holds the keys that one loop must visit. The zero value is ready to use.
type Queue[K comparable] struct {
	mu      sync.Mutex
	pending map[K]struct{}
	// sweepAt is the time of the next sweep. While it is zero, the next Take sweeps, and the queue stores no keys.
	sweepAt time.Time
	later   schedule[K]
}

// Add makes the next Take return the key.
func (q *Queue[K]) Add(key K) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.sweepAt.IsZero():
	case len(q.pending) >= maxPending:
		q.reset()
	case q.pending == nil:
		q.pending = map[K]struct{}{key: {}}
	default:
		q.pending[key] = struct{}{}
	}
}

// AddAt makes Take return the key once its clock has reached at. The earliest of a key's times applies.
func (q *Queue[K]) AddAt(key K, at time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.sweepAt.IsZero() {
		q.later.add(key, at)
	}
}

// AddAll makes the next Take order a sweep.
func (q *Queue[K]) AddAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reset()
}

func (q *Queue[K]) reset() {
	q.pending, q.later, q.sweepAt = nil, schedule[K]{}, time.Time{}
}

// Take removes and returns the keys that were added or are due, in no particular order. If sweep is true, it returns no
// keys, and the caller must visit every subject.
//
// clock is read only if a key waits for a time of AddAt. A loop that waits for the age of records passes the clock that
// timestamps them, so that a step of that clock takes effect at once.
func (q *Queue[K]) Take(clock func() time.Time) (keys []K, sweep bool) {
	now := q.read(clock)
	pending, sweep := q.detach()
	return q.collect(pending, now), sweep
}

// read returns the zero time if no key is scheduled. It holds no lock while it calls clock, which an application can supply.
func (q *Queue[K]) read(clock func() time.Time) time.Time {
	q.mu.Lock()
	scheduled := len(q.later.items) > 0
	q.mu.Unlock()
	if !scheduled {
		return time.Time{}
	}
	return clock()
}

// detach removes the added keys in constant time, or begins a sweep.
func (q *Queue[K]) detach() (pending map[K]struct{}, sweep bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !time.Now().Before(q.sweepAt) {
		q.reset()
		q.sweepAt = time.Now().Add(SweepInterval)
		return nil, true
	}
	pending, q.pending = q.pending, nil // a cleared map would keep its largest size, and cost that much to iterate
	return pending, false
}

// collect returns the keys of pending and those that are due, and cancels their times. It holds the lock for one key at a
// time, because commits and deliveries wait for it.
func (q *Queue[K]) collect(pending map[K]struct{}, now time.Time) (keys []K) {
	for key := range pending {
		keys = append(keys, key)
		q.mu.Lock()
		q.later.remove(key)
		q.mu.Unlock()
	}
	for key, due := q.removeDue(now); due; key, due = q.removeDue(now) {
		keys = append(keys, key)
	}
	return keys
}

func (q *Queue[K]) removeDue(now time.Time) (key K, due bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.later.items) == 0 || q.later.items[0].at.After(now) {
		return key, false
	}
	key = q.later.items[0].key
	q.later.remove(key)
	return key, true
}

// schedule is a min-heap with at most one time for each key.
type schedule[K comparable] struct {
	items []scheduled[K]
	index map[K]int // position in items
}

type scheduled[K comparable] struct {
	key K
	at  time.Time
}

func (s *schedule[K]) add(key K, at time.Time) {
	i, known := s.index[key]
	switch {
	case !known:
		heap.Push(s, scheduled[K]{key, at})
	case at.Before(s.items[i].at):
		s.items[i].at = at
		heap.Fix(s, i)
	}
}

func (s *schedule[K]) remove(key K) {
	if i, known := s.index[key]; known {
		heap.Remove(s, i)
	}
}

func (s *schedule[K]) Len() int { return len(s.items) }

func (s *schedule[K]) Less(i, j int) bool { return s.items[i].at.Before(s.items[j].at) }

func (s *schedule[K]) Swap(i, j int) {
	s.items[i], s.items[j] = s.items[j], s.items[i]
	s.index[s.items[i].key], s.index[s.items[j].key] = i, j
}

func (s *schedule[K]) Push(x any) {
	item, _ := x.(scheduled[K])
	if s.index == nil {
		s.index = map[K]int{}
	}
	s.index[item.key] = len(s.items)
	s.items = append(s.items, item)
}

func (s *schedule[K]) Pop() any {
	last := len(s.items) - 1
	delete(s.index, s.items[last].key)
	s.items[last] = scheduled[K]{}
	s.items = s.items[:last]
	return nil
}
