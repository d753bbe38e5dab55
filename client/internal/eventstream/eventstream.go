package eventstream

import (
	"context"
	"sync"
	"time"

	"felix.dev/felix/client/internal/framebuf"
	"felix.dev/felix/internal/transport"
)

// Stream is an event stream and its buffered frames.
type Stream struct {
	Receiver transport.ReceiveStream
	Frames   *framebuf.Buffer
}

// Cancel stops reading, which the broker treats as an unsubscribe.
func (e *Stream) Cancel() { e.Receiver.CancelRead(0) }

// Matcher pairs the event streams and subscribe requests of one connection by subscription ID. It is safe for
// concurrent use.
type Matcher struct {
	mu sync.Mutex
	// pending is guarded by mu. An entry is removed when the stream and the request have both arrived, when Offer stops
	// waiting, or abandonedTTL after Await stops waiting.
	pending map[uint64]*rendezvous
}

// rendezvous passes one stream to one request.
type rendezvous struct {
	stream chan *Stream  // capacity 1
	taken  chan struct{} // closed when the request has received the stream
	// abandoned is set if the request stopped waiting, so that a late stream is rejected. Guarded by Matcher.mu.
	abandoned bool
}

// abandonedTTL is how long the Matcher remembers an abandoned request, so that Offer rejects its stream immediately.
// After that time, Offer rejects the stream only when Offer's context ends.
const abandonedTTL = time.Minute

// NewMatcher returns an empty Matcher.
func NewMatcher() *Matcher { return &Matcher{pending: map[uint64]*rendezvous{}} }

func (m *Matcher) lookup(id uint64) *rendezvous {
	t := m.pending[id]
	if t == nil {
		t = &rendezvous{stream: make(chan *Stream, 1), taken: make(chan struct{})}
		m.pending[id] = t
	}
	return t
}

// Offer waits until a request takes e. It returns false if ctx ends first, the request was abandoned, or the ID already
// has a stream. The caller must then cancel e.
func (m *Matcher) Offer(ctx context.Context, id uint64, e *Stream) bool {
	m.mu.Lock()
	t := m.lookup(id)
	if t.abandoned {
		delete(m.pending, id)
		m.mu.Unlock()
		return false
	}
	select {
	case t.stream <- e:
	default: // a second stream for the same subscription
		m.mu.Unlock()
		return false
	}
	m.mu.Unlock()
	select {
	case <-t.taken:
		return true
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	select {
	case <-t.stream:
		delete(m.pending, id)
		return false
	default: // the request took it concurrently
		return true
	}
}

// Await waits for the event stream of a subscription, until ctx ends.
func (m *Matcher) Await(ctx context.Context, id uint64) (*Stream, error) {
	m.mu.Lock()
	t := m.lookup(id)
	m.mu.Unlock()
	var e *Stream
	select {
	case e = <-t.stream:
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if e == nil {
		select {
		case e = <-t.stream: // the stream arrived as ctx ended
		default:
			t.abandoned = true
			time.AfterFunc(abandonedTTL, func() { m.forget(id, t) })
			return nil, context.Cause(ctx)
		}
	}
	close(t.taken)
	delete(m.pending, id)
	return e, nil
}

// forget removes an abandoned entry, unless Offer has already removed it.
func (m *Matcher) forget(id uint64, t *rendezvous) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending[id] == t {
		delete(m.pending, id)
	}
}

// Len returns the number of unmatched streams and requests.
func (m *Matcher) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.pending)
}
