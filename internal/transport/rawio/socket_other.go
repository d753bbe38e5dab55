//go:build !linux && !darwin

package rawio

import (
	"net"
	"syscall"

	"felix.dev/felix/internal/transport/prefetch"
)

// Writer is a stub on this platform, so every write falls back to the connection's own Write.
type Writer struct {
	// Queue accounts only for memory that its owner reports.
	Queue *SendQueue
}

func limitUnsent(syscall.RawConn, int) {}

// Init does nothing.
func (*Writer) Init(net.Conn) {}

// LimitUnsent does nothing.
func (*Writer) LimitUnsent(int) {}

// TryWrite returns 0.
func (*Writer) TryWrite([]byte) int { return 0 }

// AddToPrefetch does nothing.
func (*Writer) AddToPrefetch(*prefetch.List) {}

// Reader reads through the connection on this platform.
type Reader struct {
	conn net.Conn
	// NoWait has no effect.
	NoWait bool
}

// Init attaches r to conn.
func (r *Reader) Init(conn net.Conn) { r.conn = conn }

func (r *Reader) Read(p []byte) (int, error) { return r.conn.Read(p) }

// PeerClosed returns false.
func (*Reader) PeerClosed() bool { return false }

// Park returns false.
func (*Reader) Park(func()) bool { return false }

// Interrupt does nothing.
func (*Reader) Interrupt() {}
