//go:build !linux && !darwin

package tcpmux

import (
	"io"
	"math"
	"net"
)

// directWriter accepts nothing on this platform, so the socket's goroutine performs every write.
type directWriter struct{}

func (*directWriter) init(net.Conn)    {}
func (*directWriter) write([]byte) int { return 0 }

func readerOf(conn net.Conn) io.Reader { return conn }

// OpenFileLimit returns math.MaxInt32, because the limit is unknown on this platform.
func OpenFileLimit() int { return math.MaxInt32 }
