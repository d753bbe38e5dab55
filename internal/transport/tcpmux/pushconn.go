package tcpmux

import (
	"context"
	"io"
	"net"
	"os"
	"time"
)

// PushConn provides non-blocking writes for protocols without multiplexing, such as Server-Sent Events. It is an
// ordinary connection until Detach. After Detach, writes never block and data from the peer is discarded.
type PushConn struct {
	net.Conn
	socket *socket // non-blocking writer; nil until Detach
}

// Detach switches the connection to non-blocking writes. It must not be called concurrently with Write.
func (c *PushConn) Detach() { c.socket = newSocket(c.Conn) }

func (c *PushConn) Write(p []byte) (int, error) {
	if c.socket == nil {
		return c.Conn.Write(p)
	}
	return c.socket.Write(p)
}

// Push writes p in one system call. The top writer is c itself or a TLS connection over c. The caller must have called
// Detach, and must wait until the connection is writable, so that the backlog is at most one write.
func (c *PushConn) Push(top io.Writer, p []byte) error {
	c.socket.corked.Store(true)
	defer c.socket.uncork()
	_, err := top.Write(p)
	return err
}

// Writable reports whether the kernel has accepted all earlier writes.
func (c *PushConn) Writable() bool { return !c.socket.congested.Load() }

// AwaitWritable blocks until the connection is writable. It returns an error if a write has failed, ctx ends or the
// timeout expires. Only one goroutine may wait at a time.
func (c *PushConn) AwaitWritable(ctx context.Context, timeout time.Duration) error {
	for !c.Writable() {
		if err := c.socket.writeError(); err != nil {
			return err
		}
		select {
		case <-c.socket.drained:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(timeout):
			return os.ErrDeadlineExceeded
		}
	}
	return nil
}

// AwaitClose blocks until the peer closes or the read deadline passes, and then closes the connection.
func (c *PushConn) AwaitClose() {
	var discard [64]byte
	for err := error(nil); err == nil; {
		_, err = c.Read(discard[:])
	}
	c.socket.shutdown()
}
