//go:build linux || darwin

package rawio

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"felix.dev/felix/internal/transport/prefetch"
)

// Writer writes to a socket without blocking. It must not be copied after Init.
type Writer struct {
	raw       syscall.RawConn // nil if the connection has no file descriptor
	attempt   func(fd uintptr) bool
	p         []byte
	n         int
	throttled bool

	// Queue, if set, accounts for the written bytes. Set it before the first call of LimitUnsent or TryWrite.
	Queue *SendQueue
}

// Init attaches w to conn.
func (w *Writer) Init(conn net.Conn) {
	w.raw = rawSocket(conn)
	w.attempt = func(fd uintptr) bool {
		if w.throttled {
			w.n = writeThrottled(fd, w.p)
		} else {
			w.n, _ = sysWrite(fd, w.p)
		}
		return true
	}
}

// LimitUnsent limits the unsent bytes that the kernel queues (TCP_NOTSENT_LOWAT). It has no effect if unsupported.
func (w *Writer) LimitUnsent(bytes int) {
	if w.raw != nil {
		limitUnsent(w.raw, bytes)
	}
	if q := w.Queue; q != nil {
		q.unsentLimit.Store(int32(bytes))
		q.throttled.Store(false)
	}
}

func limitUnsent(raw syscall.RawConn, bytes int) {
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

// TryWrite writes without blocking and returns the number of bytes written. It ignores errors, which the caller sees
// when it writes the remainder with conn.Write.
func (w *Writer) TryWrite(p []byte) int {
	if w.raw == nil {
		return 0
	}
	w.p, w.n, w.throttled = p, 0, w.Queue.Throttle()
	_ = w.raw.Write(w.attempt)
	w.p = nil
	w.Queue.Wrote(len(p))
	return max(w.n, 0)
}

// AddToPrefetch adds the memory that TryWrite uses, apart from w itself. It may be called from any goroutine.
func (w *Writer) AddToPrefetch(l *prefetch.List) {
	if w.raw != nil {
		if w.Queue != nil {
			l.Add(w.Queue)
		}
		l.Add(w.raw)
	}
}

// Reader reads from a socket's file descriptor, or through the connection if it has none. It must not be copied after
// Init, and is not safe for concurrent use.
type Reader struct {
	conn    net.Conn
	raw     syscall.RawConn // nil if the connection has no file descriptor
	attempt func(fd uintptr) bool
	p       []byte
	n       int
	err     error

	resume      func()
	fd          int32 // the key of a parked reader; guarded by the poller's mutex
	interrupted atomic.Bool

	// NoWait makes Read return ErrWouldBlock instead of waiting. It has no effect without a file descriptor.
	NoWait bool
}

// Init attaches r to conn.
func (r *Reader) Init(conn net.Conn) {
	r.conn, r.raw = conn, rawSocket(conn)
	r.attempt = func(fd uintptr) bool {
		for r.err = unix.EINTR; errors.Is(r.err, unix.EINTR); {
			r.n, r.err = sysRead(fd, r.p)
		}
		return r.NoWait || !errors.Is(r.err, unix.EAGAIN)
	}
}

func (r *Reader) Read(p []byte) (int, error) {
	if r.raw == nil {
		return r.conn.Read(p)
	}
	r.p = p
	err := r.raw.Read(r.attempt)
	r.p = nil
	switch {
	case err != nil:
		return 0, err
	case errors.Is(r.err, unix.EAGAIN):
		return 0, ErrWouldBlock
	case r.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: r.err}
	case r.n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return r.n, nil
}

// PeerClosed reports whether the peer has closed the connection and no data is left to read. It does not block.
func (r *Reader) PeerClosed() (closed bool) {
	if r.raw != nil {
		_ = r.raw.Control(func(fd uintptr) { // fails only if the socket is closed locally
			n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
			closed = err == nil && n == 0 || errors.Is(err, unix.ECONNRESET)
		})
	}
	return closed
}

// Park calls resume on a new goroutine when the socket is readable or Interrupt is called. No goroutine waits in the
// meantime. If the socket cannot be parked, Park returns false and the caller must wait in Read. Call Park only after
// Read has returned ErrWouldBlock.
func (r *Reader) Park(resume func()) bool {
	r.resume = resume
	return parked.add(r)
}

// Interrupt resumes a parked reader and makes later calls of Park fail. A parked reader does not notice a deadline or
// the closing of its socket, so the owner must also call Interrupt. It may be called from any goroutine.
func (r *Reader) Interrupt() {
	if !r.interrupted.Swap(true) && r.raw != nil {
		parked.interrupt(r)
	}
}

func rawSocket(conn net.Conn) syscall.RawConn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, _ := tcp.SyscallConn()
	return raw
}
