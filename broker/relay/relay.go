package relay

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// openWait bounds what a stream is waited for that is not open yet.
const openWait = 5 * time.Second

// Relay serves streams of upstream. Its methods may be called from any goroutine.
type Relay struct {
	cfg   Config
	slots *historySlots // of readers of history

	life  context.Context // ends with Close
	end   context.CancelFunc
	tasks sync.WaitGroup

	mu        sync.Mutex
	closed    bool                     // guarded by mu: nothing is opened any more
	upstreams map[string]*upstream     // guarded by mu; by tenant
	streams   map[stream.Name]*opening // guarded by mu
	tenants   map[string]int           // guarded by mu; open streams and forwarded requests by tenant
	known     map[stream.Name]*lookup  // guarded by mu; of open streams and others
	asking    int                      // guarded by mu; questions under way
	askingOf  map[string]int           // guarded by mu; the same by tenant

	askingAgain atomic.Bool // upstream is being asked for what is open
}

// opening is a stream that somebody asked for: on its way, or open.
type opening struct {
	done   chan struct{}
	stream *Stream // what follows is set before done is closed
	err    error   // why there is no stream
}

// New makes a relay. It asks nobody anything before a stream is opened.
func New(cfg Config) (*Relay, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	r := &Relay{
		cfg: cfg, slots: newHistorySlots(cfg.HistoryReaders),
		upstreams: make(map[string]*upstream), streams: make(map[stream.Name]*opening), tenants: make(map[string]int),
		known: make(map[stream.Name]*lookup), askingOf: make(map[string]int),
	}
	r.life, r.end = context.WithCancel(context.Background())
	r.tasks.Go(r.lookAfter)
	return r, nil
}

// Open gives a stream, and asks upstream for it if it is not open. It waits a few
// seconds at most; an error is a *stream.Error.
func (r *Relay) Open(ctx context.Context, name stream.Name) (*Stream, error) {
	r.mu.Lock()
	o := r.streams[name]
	if o == nil {
		switch {
		case r.closed:
			r.mu.Unlock()
			return nil, closing()
		case len(r.streams) >= r.cfg.MaxStreams:
			r.mu.Unlock()
			return nil, &stream.Error{
				Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "streams",
				Message: fmt.Sprintf("the relay has reached its limit of %d open streams", r.cfg.MaxStreams),
			}
		}
		o = &opening{done: make(chan struct{})}
		r.streams[name] = o
		r.tenants[name.Tenant]++
		r.tasks.Go(func() { r.open(name, o) })
	}
	r.mu.Unlock()
	select {
	case <-o.done:
		return o.stream, o.err
	case <-ctx.Done():
		return nil, unreachable(context.Cause(ctx))
	}
}

// open asks upstream. What it refuses takes no stream's place.
func (r *Relay) open(name stream.Name, o *opening) {
	ctx, cancel := context.WithTimeout(r.life, openWait)
	defer cancel()
	s, err := r.ask(ctx, name)
	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(o.done)
	if err == nil && r.closed {
		s.discard()
		err = closing()
	}
	if err != nil {
		o.err = refusal(err)
		r.drop(name)
		return
	}
	o.stream = s
	r.cfg.Metrics.Relay.Streams.Inc()
}

// drop takes a stream out of the list. The caller holds mu.
func (r *Relay) drop(name stream.Name) {
	delete(r.streams, name)
	if r.tenants[name.Tenant]--; r.tenants[name.Tenant] == 0 {
		delete(r.tenants, name.Tenant)
	}
}

// forget takes a stream out of the list, so that it is asked for anew.
func (r *Relay) forget(s *Stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.streams[s.Name]; o != nil && o.stream == s {
		r.drop(s.Name)
		delete(r.known, s.Name)
	}
}

// opened is a stream that is open; nil: it is not.
func (r *Relay) opened(name stream.Name) *Stream {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.streams[name]
	if o == nil {
		return nil
	}
	select {
	case <-o.done:
		return o.stream
	default:
		return nil
	}
}

// begin runs a task of the relay's own, unless that is over.
func (r *Relay) begin(task func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	over := r.life.Err() != nil
	if !over {
		r.tasks.Go(task)
	}
	return !over
}

// all are the streams that are open.
func (r *Relay) all() []*Stream {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*Stream
	for _, o := range r.streams {
		select {
		case <-o.done:
			if o.stream != nil {
				out = append(out, o.stream)
			}
		default:
		}
	}
	return out
}

// Drain ends the readers of all streams: with the places that they may go on at, if some
// are known. Nothing is opened any more.
func (r *Relay) Drain(ctx context.Context, to []*stream.Moved) {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	for _, s := range r.all() {
		for _, k := range s.shards() {
			if len(to) > 0 {
				k.mirror.Spread(stream.EndMoved, to)
			}
			_ = k.mirror.Close(ctx, stream.EndShutdown) // nothing is unconfirmed in a mirror's queue
		}
	}
}

// Close gives everything back and waits for the relay's goroutines. Publishes without an
// answer get one.
func (r *Relay) Close() {
	r.mu.Lock()
	r.closed = true
	upstreams := r.upstreams
	r.upstreams = map[string]*upstream{}
	r.end()
	r.mu.Unlock()
	for _, s := range r.all() {
		for _, k := range s.shards() {
			_ = k.mirror.CloseLog() // a history has nothing to close
		}
	}
	for _, u := range upstreams {
		u.close()
	}
	r.tasks.Wait()
}

// Trouble says for which tenants upstream cannot be reached, and why, as far as somebody
// has asked for them.
func (r *Relay) Trouble() map[string]error {
	out := map[string]error{}
	r.mu.Lock()
	defer r.mu.Unlock()
	for tenant, u := range r.upstreams {
		if err := u.trouble(); err != nil {
			out[tenant] = err
		}
	}
	return out
}
