package felixstream

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"felix.dev/felix/broker/admin"
)

const (
	// errorTTL is how long a cluster's failure is reported without another request.
	errorTTL = 3 * time.Second
	// staleListTTL is the maximum age of a list that polls use while a refresh is in flight.
	staleListTTL = 30 * time.Second
	// listRetryDelay is how long polls do without a list after a failed request. The request may be too expensive for
	// the brokers.
	listRetryDelay = 30 * time.Second
)

// listCache has a cachedList for each FelixBroker.
type listCache struct {
	clock clock.PassiveClock

	mu      sync.Mutex // guards entries; not held during I/O
	entries map[types.NamespacedName]*cachedList
}

func newListCache(c clock.PassiveClock) *listCache {
	return &listCache{clock: c, entries: map[types.NamespacedName]*cachedList{}}
}

func (p *listCache) of(broker types.NamespacedName) *cachedList {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.entries[broker]
	if o == nil {
		o = &cachedList{clock: p.clock}
		p.entries[broker] = o
	}
	return o
}

func (p *listCache) forget(broker types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.entries, broker)
}

type listFunc func(context.Context) ([]admin.Stream, error)

// cachedList is the last stream list of one cluster, and its last outage. Only age causes a new request. A change evicts
// its own stream and leaves the others, so the number of lists does not depend on the number of changes.
type cachedList struct {
	clock clock.PassiveClock

	fetchMu sync.Mutex // held during a list request; acquired before mu

	mu        sync.Mutex                   // guards the fields below; not held during I/O
	fetchedAt time.Time                    // when the last list request ended
	err       error                        // of that request
	streams   []admin.Stream               // its result, which is never modified
	current   map[admin.Name]*admin.Stream // those of streams that were not evicted
	// evicted has the streams that were evicted during the request in flight, whose response may be older. It is nil
	// between requests.
	evicted  map[admin.Name]bool
	outage   error
	outageAt time.Time
}

// poll returns a listed stream, or nil if the caller must read it from the brokers. It calls fetch if the list is
// older than maxAge. It never waits for another caller's request, so a slow list occupies only one worker.
func (o *cachedList) poll(ctx context.Context, name admin.Name, maxAge time.Duration, fetch listFunc) *admin.Stream {
	if !o.isFresh(maxAge, listRetryDelay) && o.fetchMu.TryLock() {
		o.refresh(ctx, maxAge, listRetryDelay, fetch)
		o.fetchMu.Unlock()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	listed := o.current[name]
	if listed == nil || o.clock.Since(o.fetchedAt) > max(maxAge, staleListTTL) {
		return nil
	}
	return new(*listed)
}

// all returns every stream, from a list that is no older than maxAge. The caller must not modify the result.
func (o *cachedList) all(ctx context.Context, maxAge time.Duration, fetch listFunc) ([]admin.Stream, error) {
	o.fetchMu.Lock()
	defer o.fetchMu.Unlock()
	o.refresh(ctx, maxAge, errorTTL, fetch)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.streams, o.err
}

func (o *cachedList) isFresh(maxAge, maxErrorAge time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		maxAge = maxErrorAge
	}
	return !o.fetchedAt.IsZero() && o.clock.Since(o.fetchedAt) <= maxAge
}

// refresh replaces an expired result. o.fetchMu must be held.
func (o *cachedList) refresh(ctx context.Context, maxAge, maxErrorAge time.Duration, fetch listFunc) {
	if o.isFresh(maxAge, maxErrorAge) {
		return
	}
	o.mu.Lock()
	o.evicted = map[admin.Name]bool{}
	o.mu.Unlock()

	streams, err := fetch(ctx)

	o.mu.Lock()
	defer o.mu.Unlock()
	o.fetchedAt, o.err = o.clock.Now(), err
	o.streams, o.current = streams, make(map[admin.Name]*admin.Stream, len(streams))
	for i := range streams {
		if name := streams[i].Spec.Name; !o.evicted[name] {
			o.current[name] = &streams[i]
		}
	}
	o.evicted = nil
}

// evict removes a stream from the list, because the caller has changed it or has seen a later state.
func (o *cachedList) evict(name admin.Name) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.current, name)
	if o.evicted != nil {
		o.evicted[name] = true
	}
}

// recordOutage stores the error of a request that would have failed for any stream.
func (o *cachedList) recordOutage(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.outage, o.outageAt = err, o.clock.Now()
}

// recentOutage returns the error that recordOutage stored within errorTTL, or nil if there is none.
func (o *cachedList) recentOutage() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.clock.Since(o.outageAt) > errorTTL {
		return nil
	}
	return o.outage
}
