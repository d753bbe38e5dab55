package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"hash/maphash"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maxHandshakeTurn limits how long a handshake holds a turn. A turn normally ends sooner, when the server has computed
// its response. The limit applies if the server first needs more from the peer, such as a client certificate.
const maxHandshakeTurn = 2 * time.Millisecond

// backlogTail is how long a backlog lasts after a handshake has waited for a turn. It bridges the moments in which the
// waiting work is in the kernel, in quic-go or in the scheduler.
const backlogTail = time.Second

var (
	errHandshakeWait = errors.New("server: too many handshakes are waiting")
	errAbandoned     = errors.New("server: the client left while its handshake waited")
)

// handshakeQueue limits how many TLS handshakes compute at once, so that a burst of new connections leaves CPU for
// established connections and for handshakes that have already started. A handshake joins the queue only with a
// complete ClientHello, so a silent peer holds no turn.
type handshakeQueue struct {
	turns    chan struct{} // semaphore
	closed   chan struct{}
	close    func() // fails all waits; idempotent
	deferred prometheus.Counter

	waiting  atomic.Int64
	lastWait atomic.Pointer[time.Time] // when a wait last ended; nil if none has
}

func newHandshakeQueue(turns int, deferred prometheus.Counter) *handshakeQueue {
	q := &handshakeQueue{turns: make(chan struct{}, turns), closed: make(chan struct{}), deferred: deferred}
	q.close = sync.OnceFunc(func() { close(q.closed) })
	return q
}

// backlogged reports whether a handshake waits for a turn, or has just waited.
func (q *handshakeQueue) backlogged() bool {
	if q.waiting.Load() > 0 {
		return true
	}
	last := q.lastWait.Load()
	return last != nil && time.Since(*last) < backlogTail
}

// handshakeTurns returns the number of concurrent turns, which is half of the cores.
func handshakeTurns() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// handshakeLine contains the waiting handshakes of one listener, in order of arrival. Only the first of each line
// competes for a turn, so a burst on one transport does not starve the others.
type handshakeLine struct {
	queue *handshakeQueue
	first chan struct{} // semaphore with one slot
	// byAddress, if set, has semaphores with one slot, to which addresses are hashed. Only one handshake of each competes
	// for the first place, so a burst from one address does not starve the others.
	byAddress []chan struct{}
	seed      maphash.Seed
}

// addressLines is the length of handshakeLine.byAddress.
const addressLines = 256

// alternateAddresses makes the handshakes of different addresses take turns, and returns l.
func (l *handshakeLine) alternateAddresses() *handshakeLine {
	l.byAddress, l.seed = make([]chan struct{}, addressLines), maphash.MakeSeed()
	for i := range l.byAddress {
		l.byAddress[i] = make(chan struct{}, 1)
	}
	return l
}

func (l *handshakeLine) semaphoreOf(remote net.Addr) chan struct{} {
	return l.byAddress[maphash.Comparable(l.seed, addrOf(remote))%addressLines]
}

// newLine returns a line whose handshakes fail after waiting for maxQueueWait. The connection limits bound its length.
func (q *handshakeQueue) newLine() *handshakeLine {
	return &handshakeLine{queue: q, first: make(chan struct{}, 1)}
}

type turnWaitKey struct{}

// withTurnWait returns a context whose handshake waits for d instead of maxQueueWait.
func withTurnWait(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, turnWaitKey{}, d)
}

// admit makes the handshakes of outer wait in the line, and returns outer. The configure callback runs during the turn
// and must return a new configuration.
func (l *handshakeLine) admit(outer *tls.Config, configure func(*tls.ClientHelloInfo) *tls.Config) *tls.Config {
	outer.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		done, err := l.awaitTurn(hello.Context(), hello.Conn)
		if c, ok := hello.Conn.(interface{ PeerClosed() bool }); ok && err == nil && c.PeerClosed() {
			done()
			err = errAbandoned
		}
		if err != nil {
			if hello.Conn != nil && hello.Conn.LocalAddr().Network() == "tcp" {
				_ = hello.Conn.Close() // prevents a misleading "internal error" alert; the handshake fails either way
			}
			return nil, err
		}
		c := configure(hello)
		verify := c.VerifyConnection
		// Unless it has requested a client certificate, crypto/tls calls this function before it waits for the peer.
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			if done(); verify != nil {
				return verify(cs)
			}
			return nil
		}
		return c, nil
	}
	return outer
}

// awaitTurn blocks until the caller may compute a handshake. The turn ends when the caller calls done, or after
// maxHandshakeTurn.
func (l *handshakeLine) awaitTurn(ctx context.Context, peer interface{ RemoteAddr() net.Addr }) (done func(), err error) {
	q := l.queue
	select {
	case q.turns <- struct{}{}:
	default:
		q.deferred.Inc()
		q.waiting.Add(1)
		defer func() {
			q.lastWait.Store(new(time.Now()))
			q.waiting.Add(-1)
		}()
		wait, _ := ctx.Value(turnWaitKey{}).(time.Duration)
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(wait, maxQueueWait))
		defer cancel()
		if l.byAddress != nil {
			own := l.semaphoreOf(peer.RemoteAddr())
			if !q.acquire(ctx, own) {
				return nil, errHandshakeWait
			}
			defer func() { <-own }()
		}
		if !q.acquire(ctx, l.first) {
			return nil, errHandshakeWait
		}
		ok := q.acquire(ctx, q.turns)
		<-l.first
		if !ok {
			return nil, errHandshakeWait
		}
		// The scheduler runs a woken goroutine next, so without a yield the waiting handshakes would overtake other work.
		runtime.Gosched()
	}
	release := sync.OnceFunc(func() { <-q.turns })
	limit := time.AfterFunc(maxHandshakeTurn, release)
	return func() {
		limit.Stop()
		release()
	}, nil
}

// awaitEmpty blocks until the handshakes that are now in the line have left it.
func (l *handshakeLine) awaitEmpty(ctx context.Context) {
	if l.queue.acquire(ctx, l.first) {
		<-l.first
	}
}

func (q *handshakeQueue) acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-q.closed:
	}
	return false
}
