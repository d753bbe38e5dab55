package kubeauth

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// retainFor is how long after its last use, in addition to AllowFor, a result can replace a failed review. It
	// exceeds the 5 minutes between a Kafka client's metadata requests.
	retainFor = 10 * time.Minute
	// unresponsiveFor is how long callers avoid waiting after a review has failed slowly, unless another succeeds.
	unresponsiveFor = 3 * renewInterval
	// unresponsiveWait limits the wait during that time for a caller without a retained result.
	unresponsiveWait = 250 * time.Millisecond
	// rejectedFor is how long 401 and 403 responses to the broker's reviews count as an outage. An API server that is
	// starting returns them briefly. If they persist, the broker lacks a permission and would miss every revocation.
	rejectedFor = 2 * time.Minute
	// seriesGap is the time without a failure that ends a failureSeries.
	seriesGap = 6 * renewInterval
)

var errUnresponsive = errors.New("the Kubernetes API server is not responding")

// reviewResult is the outcome of a review. Unless err is set, it contains the decision and its expiry time.
type reviewResult[V any] struct {
	value   V
	allowed bool
	account string // see user.account; set if allowed
	until   time.Time
	end     time.Time // if set, the result replaces no failed review from this time on
	err     error     // set if the review request failed; such a result is not cached
}

// reviewFunc sends a review through a queue.
type reviewFunc[V any] func(context.Context, *reviewQueue) reviewResult[V]

// cacheEntry is the last result that the API server returned for a key.
type cacheEntry[V any] struct {
	reviewResult[V]

	used time.Time
	send reviewFunc[V] // repeats the review; nil for a denial
	link *list.Element // in its account's list; nil for a denial

	inconclusiveSince time.Time // zero if the last completed review was conclusive
}

// reviewCache serves one kind of review from its cache or from the API server. Concurrent identical requests share one
// review. An expired result is retained while it is in use, and applies if its review fails.
type reviewCache[K comparable, V any] struct {
	owner *Authenticator
	queue *reviewQueue // for reviews that do not renew an allowed result
	limit int          // on allowed entries

	mu                sync.Mutex // guards the fields below and the entries
	allowed, denied   simplelru.LRUCache[K, *cacheEntry[V]]
	flights           map[K]chan *reviewResult[V] // the result channel of each pending review
	accounts          map[string]*list.List       // the keys of each account's allowed entries, least recently used first
	unresponsiveUntil time.Time
	rejected          failureSeries // 401 and 403 responses since the last successful review

	inconclusive simplelru.LRUCache[K, time.Time] // when each key's denials began to report a failure
}

// failureSeries is the latest sequence of failures that are at most seriesGap apart.
type failureSeries struct{ first, last time.Time }

func (s *failureSeries) add(now time.Time) {
	if now.Sub(s.last) > seriesGap {
		s.first = now
	}
	s.last = now
}

func (s *failureSeries) duration() time.Duration { return s.last.Sub(s.first) }

func newReviewCache[K comparable, V any](owner *Authenticator, limit int, queue *reviewQueue) *reviewCache[K, V] {
	c := &reviewCache[K, V]{owner: owner, queue: queue, limit: limit, flights: make(map[K]chan *reviewResult[V]), accounts: make(map[string]*list.List)}
	c.allowed, _ = simplelru.NewLRU(limit, c.unlink) // fails only for a size below 1
	c.denied, _ = simplelru.NewLRU[K, *cacheEntry[V]](max(limit/4, 1), nil)
	c.inconclusive, _ = simplelru.NewLRU[K, time.Time](max(limit/4, 1), nil)
	return c
}

// get returns the cached result for key, or waits for a review. Canceling ctx ends the wait but not the review.
func (c *reviewCache[K, V]) get(ctx context.Context, key K, send reviewFunc[V]) reviewResult[V] {
	if err := ctx.Err(); err != nil {
		return reviewResult[V]{err: err}
	}
	c.mu.Lock()
	now := c.owner.cfg.Now()
	e := c.use(key, now)
	if e != nil && now.Before(e.until) {
		defer c.mu.Unlock()
		return e.reviewResult
	}
	flight, unresponsive := c.startFlight(key, send), now.Before(c.unresponsiveUntil)
	c.mu.Unlock()

	result := reviewResult[V]{err: errUnresponsive}
	if !unresponsive {
		result = awaitFlight(ctx, flight, nil)
	} else if e == nil {
		result = awaitFlight(ctx, flight, time.After(unresponsiveWait))
	}
	if result.err != nil && ctx.Err() == nil {
		if last, ok := c.extend(key); ok {
			return last
		}
	}
	return result
}

// extend returns the retained result for key in place of a failed review, and postpones the next review.
func (c *reviewCache[K, V]) extend(key K) (reviewResult[V], bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cfg := &c.owner.cfg
	now := cfg.Now()
	e := c.use(key, now)
	if e == nil {
		return reviewResult[V]{}, false
	}
	if !now.Before(e.until) {
		e.until = now.Add(min(renewInterval, cfg.AllowFor, cfg.DenyFor))
	}
	return e.reviewResult, true
}

// wasAllowed reports whether the last result for key is retained and allowed. That result may have expired.
func (c *reviewCache[K, V]) wasAllowed(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.allowed.Peek(key)
	return ok && c.retains(e, c.owner.cfg.Now())
}

func (c *reviewCache[K, V]) retains(e *cacheEntry[V], now time.Time) bool {
	if c.rejected.duration() >= rejectedFor {
		return now.Before(e.until)
	}
	return now.Before(e.until) || now.Sub(e.used)-retainFor < c.owner.cfg.AllowFor && (e.end.IsZero() || now.Before(e.end))
}

// use returns the retained entry for key, or nil if there is none, and records the use. The caller holds mu.
func (c *reviewCache[K, V]) use(key K, now time.Time) *cacheEntry[V] {
	for _, entries := range [...]simplelru.LRUCache[K, *cacheEntry[V]]{c.allowed, c.denied} {
		if e, ok := entries.Get(key); ok && c.retains(e, now) {
			if e.used = now; e.allowed {
				c.accounts[e.account].MoveToBack(e.link)
			}
			return e
		}
		entries.Remove(key)
	}
	return nil
}

// startFlight returns the result channel of key's pending review, which it starts if necessary. The caller holds mu.
func (c *reviewCache[K, V]) startFlight(key K, send reviewFunc[V]) chan *reviewResult[V] {
	if flight, ok := c.flights[key]; ok {
		return flight
	}
	flight, queue := make(chan *reviewResult[V], 1), c.queue
	if c.allowed.Contains(key) {
		queue = c.owner.renewalQueue
	}
	if c.owner.startReview(queue, func(ctx context.Context) { flight <- c.review(ctx, key, queue, send) }) {
		c.flights[key] = flight
	} else {
		flight <- &reviewResult[V]{err: errQueueFull}
	}
	return flight
}

func awaitFlight[V any](ctx context.Context, flight chan *reviewResult[V], timeout <-chan time.Time) reviewResult[V] {
	select {
	case result := <-flight:
		flight <- result // pass the result on to the next waiter
		return *result
	case <-timeout:
		return reviewResult[V]{err: errUnresponsive}
	case <-ctx.Done():
		return reviewResult[V]{err: ctx.Err()}
	}
}

// review sends a review and caches its result.
func (c *reviewCache[K, V]) review(ctx context.Context, key K, queue *reviewQueue, send reviewFunc[V]) *reviewResult[V] {
	began := c.owner.cfg.Now()
	result := send(ctx, queue)
	now := c.owner.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.flights, key)
	if result.err != nil {
		if now.Sub(began) > unresponsiveWait {
			c.unresponsiveUntil = now.Add(unresponsiveFor)
		}
		if apierrors.IsUnauthorized(result.err) || apierrors.IsForbidden(result.err) {
			c.rejected.add(now)
		}
		return &result
	}
	c.unresponsiveUntil, c.rejected = time.Time{}, failureSeries{}
	switch e, renewed := c.allowed.Peek(key); {
	case !result.allowed:
		c.allowed.Remove(key)
		c.denied.Add(key, &cacheEntry[V]{reviewResult: result, used: now})
	case renewed && e.account == result.account: // a renewal does not count as a use
		e.reviewResult, e.inconclusiveSince = result, time.Time{}
	default:
		c.denied.Remove(key)
		c.addAllowed(key, &cacheEntry[V]{reviewResult: result, used: now, send: send})
	}
	return &result
}
