package kubeauth

import (
	"context"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/ttlcache"
)

// reviewResult is the result of a review: a value that allows or denies, or err.
type reviewResult[V any] struct {
	value V
	good  bool
	until time.Time
	err   error // the review failed; such a result is not cached
}

// reviewCache serves one kind of review from its cache or from the API server. Concurrent
// identical requests share one review.
type reviewCache[K comparable, V any] struct {
	start func(func(context.Context)) bool // runs a review asynchronously; returns false if it cannot be queued
	now   func() time.Time

	mu      sync.Mutex
	good    *ttlcache.Cache[K, reviewResult[V]] // guarded by mu
	bad     *ttlcache.Cache[K, reviewResult[V]] // guarded by mu
	flights map[K]chan *reviewResult[V]         // guarded by mu; pending reviews, each with a channel for its result
}

func newReviewCache[K comparable, V any](limit int, now func() time.Time, start func(func(context.Context)) bool) *reviewCache[K, V] {
	return &reviewCache[K, V]{
		start: start, now: now, good: ttlcache.New[K, reviewResult[V]](limit), bad: ttlcache.New[K, reviewResult[V]](max(limit/4, 1)),
		flights: make(map[K]chan *reviewResult[V]),
	}
}

// get returns the cached result for key, or waits for a review. Canceling ctx ends the wait but not the review.
func (d *reviewCache[K, V]) get(ctx context.Context, key K, ask func(context.Context) reviewResult[V]) reviewResult[V] {
	if err := ctx.Err(); err != nil {
		return reviewResult[V]{err: err}
	}
	d.mu.Lock()
	if a, ok := d.recall(key); ok {
		d.mu.Unlock()
		return a
	}
	flight, ok := d.flights[key]
	if !ok {
		flight = make(chan *reviewResult[V], 1)
		if !d.start(func(ctx context.Context) { d.settle(key, flight, ask(ctx)) }) {
			d.mu.Unlock()
			return reviewResult[V]{err: errTooMany}
		}
		d.flights[key] = flight
	}
	d.mu.Unlock()
	select {
	case a := <-flight:
		flight <- a // pass the result on to the next waiter
		return *a
	case <-ctx.Done():
		return reviewResult[V]{err: ctx.Err()}
	}
}

// lookup returns the cached result for key. The caller holds mu.
func (d *reviewCache[K, V]) recall(key K) (reviewResult[V], bool) {
	now := d.now()
	if a, ok := d.good.Get(key, now); ok {
		return a, true
	}
	return d.bad.Get(key, now)
}

// complete caches a review's result and delivers it to the waiters.
func (d *reviewCache[K, V]) settle(key K, flight chan *reviewResult[V], a reviewResult[V]) {
	d.mu.Lock()
	delete(d.flights, key)
	if a.err == nil {
		into, other := d.bad, d.good
		if a.good {
			into, other = d.good, d.bad
		}
		other.Remove(key)
		into.Put(key, a, a.until)
	}
	d.mu.Unlock()
	flight <- &a
}
