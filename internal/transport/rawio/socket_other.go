//go:build !linux && !darwin

package rawio

import (
	"io"
	"net"
)

// Writer is a stub on this platform, so every write falls back to the connection's own Write.
type Writer struct{}

// Init does nothing.
func (*Writer) Init(net.Conn) {}

// LimitUnsent does nothing.
func (*Writer) LimitUnsent(int) {}

// TryWrite returns 0.
func (*Writer) TryWrite([]byte) int { return 0 }

// NewReader returns conn.
func NewReader(conn net.Conn) io.Reader { return conn }
