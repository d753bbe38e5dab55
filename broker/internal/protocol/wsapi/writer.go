package wsapi

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/internal/transport/prefetch"
	"felix.dev/felix/internal/transport/tcpmux"
)

// prefixBytes is the size of a message's type and id.
const prefixBytes = 5

// Writer sends a broker's frames. It is safe for concurrent use.
type Writer struct {
	raw     *tcpmux.PushConn
	conn    net.Conn // raw, or TLS over it
	timeout time.Duration
	turn    chan struct{} // lock (capacity 1) of the sender that waits for the connection to become writable

	mu      sync.Mutex // guards the fields below; never held while blocked
	closed  bool       // whether the close frame was sent
	frame   appender
	scratch [ws.MaxHeaderSize]byte
}

type appender []byte

func (a *appender) Write(b []byte) (int, error) {
	*a = append(*a, b...)
	return len(b), nil
}

// NewWriter detaches raw and returns a writer for conn, which is raw or TLS over it. The writer closes raw if the client
// reads nothing for the timeout.
func NewWriter(raw *tcpmux.PushConn, conn net.Conn, timeout time.Duration) *Writer {
	raw.Detach()
	return &Writer{raw: raw, conn: conn, timeout: timeout, turn: make(chan struct{}, 1)}
}

// Writable reports whether the kernel has accepted all earlier frames.
func (w *Writer) Writable() bool { return w.raw.Writable() }

// AddToPrefetch adds the memory that SendNow uses.
func (w *Writer) AddToPrefetch(l *prefetch.List) {
	l.AddObject(w)
	w.raw.PrefetchPush(l, w.conn)
}

// Send waits until the connection is writable, and then sends a message.
func (w *Writer) Send(ctx context.Context, t Type, id uint32, body []byte) error {
	return w.WhenWritable(ctx, func() error { return w.SendNow(t, id, body) })
}

// SendNow sends a message without blocking. To limit the backlog, the caller must first have seen Writable succeed.
func (w *Writer) SendNow(t Type, id uint32, body []byte) error {
	prefix := [prefixBytes]byte{byte(t)}
	binary.BigEndian.PutUint32(prefix[1:], id)
	return w.push(ws.OpBinary, prefix[:], body)
}

// Ping sends a ping without blocking, behind any frames that are still waiting for the client.
func (w *Writer) Ping() {
	_ = w.push(ws.OpPing, nil, nil) // the reader notices a failed connection
}

// Pong responds to a ping.
func (w *Writer) Pong(ctx context.Context, payload []byte) error {
	return w.WhenWritable(ctx, func() error { return w.push(ws.OpPong, nil, payload) })
}

// SendClose sends the close frame, after an End message with id 0 if end is not nil. Later sends fail.
func (w *Writer) SendClose(code ws.StatusCode, end []byte) {
	if end != nil {
		_ = w.SendNow(End, 0, end) // best effort, because the connection is closing
	}
	_ = w.push(ws.OpClose, nil, ws.NewCloseFrameBody(code, ""))
}

// WhenWritable waits for earlier senders and until the connection is writable, and then calls send.
func (w *Writer) WhenWritable(ctx context.Context, send func() error) error {
	select {
	case w.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-w.turn }()
	if err := w.raw.AwaitWritable(ctx, w.timeout); err != nil {
		if ctx.Err() == nil {
			_ = w.raw.Close() // fails only if the connection is already closed
		}
		return err
	}
	return send()
}

func (w *Writer) push(op ws.OpCode, prefix, body []byte) error {
	return w.pushFrame(op, 0, prefix, body)
}

func (w *Writer) pushFrame(op ws.OpCode, rsv byte, prefix, body []byte) error {
	size := len(prefix) + len(body)
	buf := bufpool.Take(ws.MaxHeaderSize + size)
	defer buf.Give()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return net.ErrClosed
	}
	w.closed, w.frame = op == ws.OpClose, buf.B[:0]
	err := ws.WriteHeaderBuffer(&w.frame, ws.Header{Fin: true, Rsv: rsv, OpCode: op, Length: int64(size)}, w.scratch[:])
	if err == nil {
		err = w.raw.Push(w.conn, append(append(w.frame, prefix...), body...))
	}
	w.frame = nil
	return err
}
