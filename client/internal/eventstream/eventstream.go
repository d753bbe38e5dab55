package eventstream

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/client/internal/framebuf"
)

// receiver is what is used of a QUIC stream that events come on.
type Receiver interface {
	io.Reader
	CancelRead(quic.StreamErrorCode)
	SetReadDeadline(time.Time) error
}

// eventStream is an event stream whose hello has been read.
type Stream struct {
	Receiver Receiver
	Frames   *framebuf.Buffer
}

// drop tells the broker that nobody reads this stream: that is the unsubscribe.
func (e *Stream) Cancel() { e.Receiver.CancelRead(0) }

// matcher brings event streams and subscribe requests of one connection together by subscription id. The stream and
// the answer that names its id come in either order.
type Matcher struct {
	mu sync.Mutex
	// meetings is guarded by mu. An entry lives until both sides have come or one has given up.
	pending map[uint64]*rendezvous
}

// meeting is where one stream and one request find each other.
type rendezvous struct {
	stream chan *Stream  // cap 1
	taken  chan struct{} // closed when the request has the stream, or does not want it any more
	// gone is guarded by matcher.mu: the request has given up, so the stream is dropped when it comes.
	abandoned bool
}

func NewMatcher() *Matcher { return &Matcher{pending: map[uint64]*rendezvous{}} }

func (m *Matcher) lookup(id uint64) *rendezvous {
	t := m.pending[id]
	if t == nil {
		t = &rendezvous{stream: make(chan *Stream, 1), taken: make(chan struct{})}
		m.pending[id] = t
	}
	return t
}

// offer brings a stream, and waits until it is wanted. It returns false if it is not, within the context's time; the
// caller then drops it.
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
	default: // taken after all
		return true
	}
}

// await waits for the stream of a subscription.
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
		case e = <-t.stream: // it came at the same moment
		default:
			t.abandoned = true
			return nil, context.Cause(ctx)
		}
	}
	close(t.taken)
	delete(m.pending, id)
	return e, nil
}

// Len returns the number of unmatched streams and requests.
func (m *Matcher) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.pending)
}
