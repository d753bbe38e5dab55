package kubeauth

import (
	"context"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/base/ttlcache"
)

// reviewResult is the outcome of a review. Unless err is set, it contains the decision and its expiry time.
type reviewResult[V any] struct {
	value   V
	allowed bool
	until   time.Time
	err     error // set if the review request failed; such a result is not cached
}

// reviewCache serves one kind of review from its cache or from the API server. Concurrent
// identical requests share one review.
type reviewCache[K comparable, V any] struct {
	start func(func(context.Context)) bool // runs a review asynchronously; returns false if it cannot be queued
	now   func() time.Time

	mu      sync.Mutex
	allowed *ttlcache.Cache[K, reviewResult[V]] // cached positive results; guarded by mu
	denied  *ttlcache.Cache[K, reviewResult[V]] // cached negative results; guarded by mu
	flights map[K]chan *reviewResult[V]         // the result channel of each pending review; guarded by mu
}

func newReviewCache[K comparable, V any](limit int, now func() time.Time, start func(func(context.Context)) bool) *reviewCache[K, V] {
	return &reviewCache[K, V]{
		start: start, now: now, allowed: ttlcache.New[K, reviewResult[V]](limit), denied: ttlcache.New[K, reviewResult[V]](max(limit/4, 1)),
		flights: make(map[K]chan *reviewResult[V]),
	}
}

// get returns the cached result for key, or waits for a review. Canceling ctx ends the wait but not the review.
func (c *reviewCache[K, V]) get(ctx context.Context, key K, send func(context.Context) reviewResult[V]) reviewResult[V] {
	if err := ctx.Err(); err != nil {
		return reviewResult[V]{err: err}
	}
	c.mu.Lock()
	if result, ok := c.lookup(key); ok {
		c.mu.Unlock()
		return result
	}
	flight, ok := c.flights[key]
	if !ok {
		flight = make(chan *reviewResult[V], 1)
		if !c.start(func(ctx context.Context) { c.complete(key, flight, send(ctx)) }) {
			c.mu.Unlock()
			return reviewResult[V]{err: errQueueFull}
		}
		c.flights[key] = flight
	}
	c.mu.Unlock()
	select {
	case result := <-flight:
		flight <- result // pass the result on to the next waiter
		return *result
	case <-ctx.Done():
		return reviewResult[V]{err: ctx.Err()}
	}
}

// peek returns the cached result for key, or the zero result if there is none. It starts no review.
func (c *reviewCache[K, V]) peek(key K) reviewResult[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	result, _ := c.lookup(key)
	return result
}

// lookup returns the unexpired result for key, whether allowed or denied. The caller holds mu.
func (c *reviewCache[K, V]) lookup(key K) (reviewResult[V], bool) {
	now := c.now()
	if result, ok := c.allowed.Get(key, now); ok {
		return result, true
	}
	return c.denied.Get(key, now)
}

// complete caches a review's result and delivers it to the waiters.
func (c *reviewCache[K, V]) complete(key K, flight chan *reviewResult[V], result reviewResult[V]) {
	c.mu.Lock()
	delete(c.flights, key)
	if result.err == nil {
		into, other := c.denied, c.allowed
		if result.allowed {
			into, other = c.allowed, c.denied
		}
		other.Remove(key)
		into.Put(key, result, result.until)
	}
	c.mu.Unlock()
	flight <- &result
}
