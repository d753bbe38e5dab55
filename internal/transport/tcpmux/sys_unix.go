//go:build linux || darwin

package tcpmux

import (
	"errors"
	"io"
	"math"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// directWriter writes to a socket without blocking or allocating. It is not safe for concurrent use.
type directWriter struct {
	raw     syscall.RawConn // nil if the connection has no file descriptor
	attempt func(fd uintptr) bool
	p       []byte
	n       int
}

func (w *directWriter) init(conn net.Conn) {
	raw := rawSocket(conn)
	if raw == nil {
		return
	}
	// Without this optional limit, a busy stream queues megabytes in the kernel ahead of the other streams.
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxData) })
	w.raw = raw
	w.attempt = func(fd uintptr) bool {
		w.n, _ = sysWrite(fd, w.p)
		return true
	}
}

// write returns the number of bytes that the kernel accepted. The blocking write of the remainder reports any error.
func (w *directWriter) write(p []byte) int {
	if w.raw == nil {
		return 0
	}
	w.p, w.n = p, 0
	_ = w.raw.Write(w.attempt)
	w.p = nil
	return max(w.n, 0)
}

// directReader reads from a socket with sysRead. It is not safe for concurrent use.
type directReader struct {
	raw     syscall.RawConn
	attempt func(fd uintptr) bool
	p       []byte
	n       int
	err     error
}

// readerOf returns the cheapest way to read conn.
func readerOf(conn net.Conn) io.Reader {
	r := &directReader{raw: rawSocket(conn)}
	if r.raw == nil {
		return conn
	}
	r.attempt = func(fd uintptr) bool {
		for r.err = unix.EINTR; errors.Is(r.err, unix.EINTR); {
			r.n, r.err = sysRead(fd, r.p)
		}
		return !errors.Is(r.err, unix.EAGAIN)
	}
	return r
}

func (r *directReader) Read(p []byte) (int, error) {
	r.p = p
	err := r.raw.Read(r.attempt)
	r.p = nil
	switch {
	case err != nil:
		return 0, err
	case r.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: r.err}
	case r.n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return r.n, nil
}

// rawSocket returns nil if the connection has no file descriptor.
func rawSocket(conn net.Conn) syscall.RawConn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, _ := tcp.SyscallConn()
	return raw
}

// OpenFileLimit returns the number of file descriptors that the process may open. Each connection uses one.
func OpenFileLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
