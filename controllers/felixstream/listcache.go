package felixstream

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"felix.dev/felix/broker/admin"
)

// listTTL and errorTTL are how long a cached stream list and a cached error are reused. A stale list is safe, because
// the brokers reject a change if the stream's incarnation or owner is no longer the observed one.
const (
	listTTL  = 3 * time.Second
	errorTTL = 3 * time.Second
	// staleListTTL is the maximum age of a cached result that is used while a refresh is in flight.
	staleListTTL = 30 * time.Second
)

// listCache caches the stream list of each FelixBroker, so that its FelixStreams share one request.
type listCache struct {
	clock clock.PassiveClock

	mu      sync.Mutex // guards entries; not held during I/O
	entries map[types.NamespacedName]*cachedList
}

// cachedList is the last stream list or error of one cluster.
type cachedList struct {
	fetchMu sync.Mutex // held during the request; acquired before mu

	mu         sync.Mutex // guards the fields below; not held during I/O
	fetchedAt  time.Time  // when the result was fetched; zero if there is none or it was invalidated
	streams    map[admin.Name]admin.Stream
	err        error
	numChanges int // changes made by the controller; an increase during a fetch marks the result as stale
}

func newListCache(c clock.PassiveClock) *listCache {
	return &listCache{clock: c, entries: map[types.NamespacedName]*cachedList{}}
}

// get returns a stream, or nil if it does not exist. It calls fetch if the cached list has expired.
func (p *listCache) get(ctx context.Context, broker types.NamespacedName, name admin.Name,
	fetch func(context.Context) ([]admin.Stream, error),
) (*admin.Stream, error) {
	o := p.entry(broker)
	if s, ok, err := o.lookup(name, p.clock.Now(), listTTL, errorTTL); ok {
		return s, err
	}
	if !o.fetchMu.TryLock() {
		// A refresh is in flight. Use older data, so that an unresponsive cluster blocks only one worker.
		if s, ok, err := o.lookup(name, p.clock.Now(), staleListTTL, staleListTTL); ok {
			return s, err
		}
		o.fetchMu.Lock()
	}
	defer o.fetchMu.Unlock()
	if s, ok, err := o.lookup(name, p.clock.Now(), listTTL, errorTTL); ok {
		return s, err // another worker refreshed the list while this one waited for fetchMu
	}
	before := o.changeCount()
	streams, err := fetch(ctx)
	o.store(streams, err, before, p.clock.Now())
	for i := range streams {
		if streams[i].Spec.Name == name {
			return &streams[i], err
		}
	}
	return nil, err
}

// last returns the streams or the error of the latest request, whatever its age.
func (p *listCache) last(broker types.NamespacedName) ([]admin.Stream, error) {
	o := p.entry(broker)
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.streams)), o.err
}

// lookup returns the cached stream or error. It returns false if the cached result has expired.
func (o *cachedList) lookup(name admin.Name, now time.Time, maxAge, maxErrorAge time.Duration) (*admin.Stream, bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	ttl := maxAge
	if o.err != nil {
		ttl = maxErrorAge
	}
	if o.fetchedAt.IsZero() || now.Sub(o.fetchedAt) > ttl {
		return nil, false, nil
	}
	if s, ok := o.streams[name]; ok {
		return &s, true, o.err
	}
	return nil, true, o.err
}

// store caches the result of a list request. The before parameter is the value of numChanges when the request started.
// If a stream has changed since then, the result may be stale and expires immediately.
func (o *cachedList) store(streams []admin.Stream, err error, before int, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.fetchedAt, o.err = now, err
	o.streams = make(map[admin.Name]admin.Stream, len(streams))
	for i := range streams {
		o.streams[streams[i].Spec.Name] = streams[i]
	}
	if o.numChanges != before {
		o.fetchedAt = time.Time{}
	}
}

func (o *cachedList) changeCount() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.numChanges
}

// recordChange updates the cached list with a created or updated stream. Callers pass a nil stream after a deletion or
// an error, which invalidates the list.
func (p *listCache) recordChange(broker types.NamespacedName, s *admin.Stream) {
	o := p.entry(broker)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.numChanges++
	if s == nil || o.streams == nil {
		o.fetchedAt = time.Time{}
		return
	}
	o.streams[s.Spec.Name] = *s
}

func (p *listCache) entry(broker types.NamespacedName) *cachedList {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.entries[broker]
	if o == nil {
		o = &cachedList{}
		p.entries[broker] = o
	}
	return o
}

func (p *listCache) forget(broker types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.entries, broker)
}
