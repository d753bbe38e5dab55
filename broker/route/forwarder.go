package route

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/base/sleep"
)

// Forwarder sends publishes to the brokers that own their shards. It is safe for concurrent use.
type Forwarder struct {
	cfg     Config
	log     *slog.Logger
	now     func() time.Time
	metrics *metrics.Forward

	heldCount atomic.Int64 // number of publishes that are waiting for a usable shard owner
	// closed rejects new publishes on all shard handles at once, because Close reaches the handles one at a time.
	closed atomic.Bool

	mu     sync.Mutex
	places map[Key]*Place
	links  map[string]*link // connections to other brokers, by node ID
	dirty  []*Place         // shard handles that the watch goroutine must check

	wake      chan struct{} // capacity 1; signals additions to dirty
	closing   chan struct{}
	closeOnce iolock.Once
	tasks     sync.WaitGroup // the watch goroutine and the goroutines of the links
}

// NewForwarder creates a forwarder, which must be closed. It dials a broker on the first publish for that broker.
func NewForwarder(cfg Config) (*Forwarder, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	if cfg.Metrics == nil {
		var err error
		if cfg.Metrics, err = metrics.New(nil); err != nil {
			return nil, fmt.Errorf("route: %w", err)
		}
	}
	f := &Forwarder{
		cfg: cfg, log: cfg.Log, now: time.Now, metrics: &cfg.Metrics.Forward,
		places: make(map[Key]*Place), links: make(map[string]*link),
		wake: make(chan struct{}, 1), closing: make(chan struct{}),
	}
	f.tasks.Go(f.watch)
	return f, nil
}

// Place returns the handle of a shard, creating it if necessary. A key keeps its handle until Remove is called.
func (f *Forwarder) Place(k Key) *Place {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.places[k]
	if p == nil {
		p = &Place{f: f, key: k}
		f.places[k] = p
	}
	return p
}

// Remove drops a shard whose stream was deleted. Its queued and future publishes fail with not_found.
func (f *Forwarder) Remove(k Key) {
	f.mu.Lock()
	p := f.places[k]
	delete(f.places, k)
	f.mu.Unlock()
	if p != nil {
		p.remove(notFoundError())
	}
}

// remove rejects the queued and future publishes with cause.
func (p *Place) remove(cause error) {
	var rejected []*entry
	p.mu.Lock()
	p.removeErr = cause
	p.waiting = append(p.waiting, p.returned...)
	clear(p.returned)
	p.returned = p.returned[:0]
	p.stopAwaitingDestination()
	p.rejectNewest(&rejected, len(p.waiting), func(e *entry) error {
		if e.maybeWritten {
			return e.timeoutError("")
		}
		return cause
	})
	p.mu.Unlock()
	finishAll(rejected)
}

func (f *Forwarder) link(node string) *link {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.links[node]
	if l == nil {
		l = newLink(f, node)
		f.links[node] = l
	}
	return l
}

// addHeld adds n to the number of publishes that are waiting for a shard owner, and returns the new total.
func (f *Forwarder) addHeld(n int) int64 {
	if n != 0 {
		f.metrics.Held.Add(float64(n))
	}
	return f.heldCount.Add(int64(n))
}

// scheduleCheck asks the watch goroutine to send or expire the queued publishes of p.
func (f *Forwarder) scheduleCheck(p *Place) {
	f.mu.Lock()
	f.dirty = append(f.dirty, p)
	f.mu.Unlock()
	sleep.Wake(f.wake)
}

// Stats is the current load of a forwarder.
type Stats struct {
	Held     int // publishes that wait for their shard to have an owner
	Underway int // publishes in flight to other brokers
	Links    int // connections to other brokers
}

// Stats returns the number of held publishes, publishes in flight and open connections.
func (f *Forwarder) Stats() Stats {
	s := Stats{Held: int(f.heldCount.Load())}
	for _, l := range f.allLinks() {
		n, up := l.load()
		s.Underway += n
		if up {
			s.Links++
		}
	}
	return s
}

func (f *Forwarder) logFailure(node string, err error, lost int) {
	f.log.Warn("publish forwarding connection failed", slog.String("broker", node), slog.Int("unacknowledged", lost), slog.Any("error", err))
}

func (f *Forwarder) allLinks() []*link {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make([]*link, 0, len(f.links))
	for _, l := range f.links {
		all = append(all, l)
	}
	return all
}

// Close rejects queued and future publishes with "draining" and closes all connections. Forwarded publishes may
// complete until ctx ends, and then fail with an unknown outcome. Local shards complete their own publishes.
func (f *Forwarder) Close(ctx context.Context) error {
	f.closeOnce.Do(func() {
		f.closed.Store(true)
		f.mu.Lock()
		places := make([]*Place, 0, len(f.places))
		for _, p := range f.places {
			places = append(places, p)
		}
		f.mu.Unlock()
		for _, p := range places {
			p.remove(drainingError())
		}
		links := f.allLinks()
		for _, l := range links {
			l.close()
		}
		stop := context.AfterFunc(ctx, func() {
			for _, l := range links {
				l.abort()
			}
		})
		close(f.closing)
		f.tasks.Wait()
		stop()
	})
	return nil
}
