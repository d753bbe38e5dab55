//go:build linux || darwin

package tcpmux

import (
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
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	// Without this optional limit, a busy stream queues megabytes in the kernel ahead of the other streams.
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxData) })
	w.raw = raw
	w.attempt = func(fd uintptr) bool {
		w.n, _ = unix.Write(int(fd), w.p)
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

// OpenFileLimit returns the number of file descriptors that the process may open. Each connection uses one.
func OpenFileLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
