package transport

import (
	"context"
	"sync/atomic"

	"github.com/quic-go/quic-go"
)

// QUICListener adapts a QUIC listener to Listener.
type QUICListener struct{ *quic.Listener }

// Accept implements Listener.
func (l QUICListener) Accept() (Conn, error) {
	c, err := l.Listener.Accept(context.Background())
	if err != nil {
		return nil, err
	}
	return QUIC{Conn: c}, nil
}

// QUIC adapts a QUIC connection to Conn. Its streams are quic-go's own, without a wrapper.
type QUIC struct {
	*quic.Conn
	// GSO is true while the connection's socket uses UDP segmentation offload. It is nil if that is unknown, as for the
	// connections of a listener, which share a socket.
	GSO *atomic.Bool
}

// OpenStream implements Conn.
func (c QUIC) OpenStream(ctx context.Context) (Stream, error) {
	s, err := c.OpenStreamSync(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// OpenUniStream implements Conn.
func (c QUIC) OpenUniStream(ctx context.Context) (SendStream, error) {
	s, err := c.OpenUniStreamSync(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// AcceptStream implements Conn.
func (c QUIC) AcceptStream(ctx context.Context) (Stream, error) {
	s, err := c.Conn.AcceptStream(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// AcceptUniStream implements Conn.
func (c QUIC) AcceptUniStream(ctx context.Context) (ReceiveStream, error) {
	s, err := c.Conn.AcceptUniStream(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// State implements Conn.
func (c QUIC) State() State {
	return State{TLS: c.ConnectionState().TLS, GSO: c.GSO != nil && c.GSO.Load()}
}

// BytesSent implements Conn.
func (c QUIC) BytesSent() uint64 { return c.ConnectionStats().BytesSent }

// HandleStreams implements Conn.
func (c QUIC) HandleStreams(handle StreamHandler, done func()) {
	a := &acceptor{conn: c.Conn, handle: handle, done: done}
	go a.acceptBidi()
	go a.acceptUni()
}

// acceptor passes the streams of a QUIC connection to a handler. quic-go requires a waiting goroutine for each kind of
// stream. Each goroutine accepts one stream and starts its successor, so that it waits with a stack of the initial size.
// The waits need no context, because they fail when the connection closes.
type acceptor struct {
	conn     *quic.Conn
	handle   StreamHandler
	done     func()
	oneEnded atomic.Bool
}

func (a *acceptor) acceptBidi() {
	s, err := a.conn.AcceptStream(context.Background())
	if err != nil {
		a.end()
		return
	}
	a.handle(s, s)
	go a.acceptBidi()
}

func (a *acceptor) acceptUni() {
	s, err := a.conn.AcceptUniStream(context.Background())
	if err != nil {
		a.end()
		return
	}
	a.handle(s, nil)
	go a.acceptUni()
}

func (a *acceptor) end() {
	if a.oneEnded.Swap(true) {
		a.done()
	}
}
