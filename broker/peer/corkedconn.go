package peer

import (
	"cmp"
	"crypto/tls"

	"felix.dev/felix/internal/base/iolock"
)

// corkedConn is a TLS connection that sends the TLS records of a large write in few system calls.
type corkedConn struct {
	*tls.Conn
	socket  *socket
	writeMu iolock.Mutex
}

// Write sends p with as few system calls as possible. Otherwise each 16 KiB TLS record would wake the peer.
func (c *corkedConn) Write(p []byte) (written int, err error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	for len(p)-written > recordBytes && err == nil {
		var n int
		c.socket.cork()
		n, err = c.Conn.Write(p[written:min(len(p), written+corkBytes)])
		if err = cmp.Or(c.socket.uncork(), err); err == nil {
			written += n
		}
	}
	if err != nil || written == len(p) {
		return written, err
	}
	n, err := c.Conn.Write(p[written:])
	return written + n, err
}

// Close closes the connection. During a write it skips the TLS closing alert, which would block behind that write.
func (c *corkedConn) Close() error {
	if !c.writeMu.TryLock() {
		return c.socket.Close()
	}
	defer c.writeMu.Unlock()
	return c.Conn.Close()
}
