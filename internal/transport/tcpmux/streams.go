package tcpmux

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport"
)

// streamKind is a connection's state for either its bidirectional or its unidirectional streams.
type streamKind struct {
	credit, peerCredit   int64     // number of streams that this end and the peer may still open
	incoming             []*stream // streams that the peer opened and the application has not accepted yet
	openable, acceptable signal    // nil until a caller has to wait
}

// stream implements transport.Stream. The missing direction of a unidirectional stream starts out closed. Conn.mu
// guards the mutable fields.
type stream struct {
	conn *Conn
	id   uint32

	ctx           context.Context
	cancel        context.CancelCauseFunc
	writable      signal
	writeDeadline time.Time
	writeErr      error
	sendCredit    int64

	readable     signal
	readDeadline time.Time
	readErr      error // error that Read returns once buffer is empty
	readDone     bool  // Read has returned readErr, or CancelRead was called
	buffer       byteQueue
	window       window
	lastGrant    time.Duration // time of the last credit grant, as a duration since the socket opened
}

// newStream registers the next stream of its initiator and kind. The caller holds mu.
func (c *Conn) newStream(id uint32) *stream {
	s := &stream{conn: c, id: id, sendCredit: c.peer.streamWindow, window: newWindow(c.cfg.StreamWindow)}
	if c.sendsOn(id) {
		s.ctx, s.cancel = context.WithCancelCause(c.ctx)
		s.writable = newSignal()
	} else {
		s.writeErr = quic.ErrStreamClosed
	}
	if c.receivesOn(id) {
		s.readable = newSignal()
		c.receiving.Add(1)
	} else {
		s.readErr, s.readDone = quic.ErrStreamClosed, true
	}
	c.nextID[id%idStep] += idStep
	c.streams[id] = s
	return s
}

func (c *Conn) sendsOn(id uint32) bool    { return kindOf(id) == bidi || initiatorOf(id) == c.side }
func (c *Conn) receivesOn(id uint32) bool { return kindOf(id) == bidi || initiatorOf(id) != c.side }

// retire forgets the stream if both directions have ended, which lets the peer open another. The caller holds mu.
func (s *stream) retire() {
	c := s.conn
	if s.writeErr == nil || !s.readDone || c.streams[s.id] == nil {
		return
	}
	delete(c.streams, s.id)
	if initiatorOf(s.id) != c.side {
		c.kinds[kindOf(s.id)].peerCredit++
		c.enqueue(frameOpenCredit, kindOf(s.id), 1)
	}
}

func (s *stream) StreamID() quic.StreamID { return quic.StreamID(s.id) }

func (s *stream) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

func (s *stream) resetError(code quic.StreamErrorCode, remote bool) error {
	return &quic.StreamError{StreamID: s.StreamID(), ErrorCode: code, Remote: remote}
}

// maxID is the last stream ID whose successor does not overflow.
const maxID = math.MaxUint32 - idStep

func (c *Conn) open(ctx context.Context, kind uint32) (transport.Stream, error) {
	k := &c.kinds[kind]
	if err := c.lockWhen(ctx, &k.openable, func() bool { return k.credit > 0 }); err != nil {
		return nil, err
	}
	id := c.nextID[kind<<1|c.side]
	if id > maxID {
		c.mu.Unlock()
		return nil, errors.Join(c.CloseWithError(0, "stream IDs exhausted"), context.Cause(c.ctx))
	}
	defer c.mu.Unlock()
	k.credit--
	c.enqueue(frameOpen, id, 0) // not flushed; the OPEN frame is sent together with the next frame
	return c.newStream(id), nil
}

func (c *Conn) accept(ctx context.Context, kind uint32) (transport.Stream, error) {
	k := &c.kinds[kind]
	if err := c.lockWhen(ctx, &k.acceptable, func() bool { return len(k.incoming) > 0 }); err != nil {
		return nil, err
	}
	defer c.mu.Unlock()
	s := k.incoming[0]
	k.incoming[0] = nil
	k.incoming = k.incoming[1:]
	return s, nil
}

// lockWhen waits until ready reports true. It returns with mu held, unless it returns an error.
func (c *Conn) lockWhen(ctx context.Context, event *signal, ready func() bool) error {
	var changed signal
	defer func() { changed.notify() }() // wake the next waiter, because a signal wakes only one
	for ctx.Err() == nil {
		c.mu.Lock()
		if c.err == nil && ready() {
			return nil
		}
		if *event == nil {
			*event = newSignal()
		}
		changed = *event
		c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
	return context.Cause(ctx)
}

// OpenStream implements transport.Conn.
func (c *Conn) OpenStream(ctx context.Context) (transport.Stream, error) { return c.open(ctx, bidi) }

// OpenUniStream implements transport.Conn.
func (c *Conn) OpenUniStream(ctx context.Context) (transport.SendStream, error) {
	return c.open(ctx, uni)
}

// AcceptStream implements transport.Conn.
func (c *Conn) AcceptStream(ctx context.Context) (transport.Stream, error) {
	return c.accept(ctx, bidi)
}

// AcceptUniStream implements transport.Conn.
func (c *Conn) AcceptUniStream(ctx context.Context) (transport.ReceiveStream, error) {
	return c.accept(ctx, uni)
}

// HandleStreams implements transport.Conn.
func (c *Conn) HandleStreams(handle transport.StreamHandler, done func()) {
	c.mu.Lock()
	c.handler = handle
	c.mu.Unlock()
	c.dispatch(bidi)
	c.dispatch(uni)
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.done:
		go done()
	default:
		c.handlerDone = done
	}
}

// dispatch passes the incoming streams of a kind to the handler, if there is one.
func (c *Conn) dispatch(kind uint32) {
	var incoming []*stream
	c.mu.Lock()
	handle := c.handler
	if k := &c.kinds[kind]; handle != nil {
		incoming, k.incoming = k.incoming, nil
	}
	c.mu.Unlock()
	for _, s := range incoming {
		if kind == uni {
			handle(s, nil)
		} else {
			handle(s, s)
		}
	}
}
