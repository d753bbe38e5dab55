package felixstream

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"felix.dev/felix/broker/admin"
)

// How long a cached stream list or error is reused. Stale data is safe, because every change is conditional on the observed
// stream.
const (
	freshAnswer  = 3 * time.Second
	freshSilence = 3 * time.Second
	// staleListTTL is the maximum age of a cached result that is used while a refresh is in flight.
	staleAnswer = 30 * time.Second
)

// listCache caches the stream list of each FelixBroker, so that its FelixStreams share one request.
type polls struct {
	clock clock.PassiveClock

	mu  sync.Mutex // guards entries; not held during I/O
	all map[types.NamespacedName]*poll
}

// cachedList is the last stream list or error of one cluster.
type poll struct {
	asking sync.Mutex // held during the request; acquired before mu

	mu      sync.Mutex // guards the fields below; not held during I/O
	at      time.Time  // time of the result; zero if there is none or it was invalidated
	streams map[admin.Name]admin.Stream
	err     error
	changes int // counts the controller's changes, to detect one during a request
}

func newPolls(c clock.PassiveClock) *polls {
	return &polls{clock: c, all: map[types.NamespacedName]*poll{}}
}

// get returns a stream, or nil if it does not exist. It calls fetch if the cached list has expired.
func (p *polls) look(ctx context.Context, broker types.NamespacedName, name admin.Name,
	ask func(context.Context) ([]admin.Stream, error),
) (*admin.Stream, error) {
	o := p.of(broker)
	if s, ok, err := o.last(name, p.clock.Now(), freshAnswer, freshSilence); ok {
		return s, err
	}
	if !o.asking.TryLock() {
		// A refresh is in flight. Use older data, so that an unresponsive cluster blocks only one worker.
		if s, ok, err := o.last(name, p.clock.Now(), staleAnswer, staleAnswer); ok {
			return s, err
		}
		o.asking.Lock()
	}
	defer o.asking.Unlock()
	if s, ok, err := o.last(name, p.clock.Now(), freshAnswer, freshSilence); ok {
		return s, err // another worker refreshed the list meanwhile
	}
	before := o.changed()
	streams, err := ask(ctx)
	o.said(streams, err, before, p.clock.Now())
	for i := range streams {
		if streams[i].Spec.Name == name {
			return &streams[i], err
		}
	}
	return nil, err
}

// lookup returns the cached stream or error. It returns false if the cached result has expired.
func (o *poll) last(name admin.Name, now time.Time, answer, silence time.Duration) (*admin.Stream, bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fresh := answer
	if o.err != nil {
		fresh = silence
	}
	if o.at.IsZero() || now.Sub(o.at) > fresh {
		return nil, false, nil
	}
	if s, ok := o.streams[name]; ok {
		return &s, true, o.err
	}
	return nil, true, o.err
}

// store caches a result. If a stream was changed during the request, the result may be stale and expires immediately.
func (o *poll) said(streams []admin.Stream, err error, before int, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.at, o.err = now, err
	o.streams = make(map[admin.Name]admin.Stream, len(streams))
	for i := range streams {
		o.streams[streams[i].Spec.Name] = streams[i]
	}
	if o.changes != before {
		o.at = time.Time{}
	}
}

func (o *poll) changed() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changes
}

// recordChange caches a created or updated stream. A nil stream, after a deletion or an error, invalidates the list.
func (p *polls) made(broker types.NamespacedName, s *admin.Stream) {
	o := p.of(broker)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changes++
	if s == nil || o.streams == nil {
		o.at = time.Time{}
		return
	}
	o.streams[s.Spec.Name] = *s
}

func (p *polls) of(broker types.NamespacedName) *poll {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.all[broker]
	if o == nil {
		o = &poll{}
		p.all[broker] = o
	}
	return o
}

// forget discards the list of a deleted FelixBroker.
func (p *polls) forget(broker types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.all, broker)
}
