package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"felix.dev/felix/internal/iolock"
)

const (
	// closeAlertTimeout limits how long Close tries to send the TLS closing alert to an unresponsive peer.
	closeAlertTimeout = 100 * time.Millisecond
	// drainTimeout and drainBytes limit the reading that follows a failed handshake. Closing a socket with unread data
	// resets the connection, which would discard the alert that explains the failure.
	drainTimeout = time.Second
	drainBytes   = 64 << 10
)

// Conn is a mutually authenticated connection between two brokers. Reads and writes have no default deadline. If the
// remote host disappears, the connection fails after Config.DeadAfter when data is unacknowledged, and otherwise within
// 30 s.
type Conn struct {
	net.Conn // the TLS connection
	// Node is the remote node. Kind and Target come from the hello.
	Node   string
	Kind   Kind
	Target string

	incoming   bool
	tlsConn    *tls.Conn
	socket     *socket
	ctx        context.Context
	cancel     context.CancelFunc
	unregister func()
	once       iolock.Once
}

// Close closes the connection. It does not block on an unresponsive peer.
func (c *Conn) Close() error {
	var err error
	c.once.Do(func() {
		c.socket.closing.Store(true)
		c.cancel()
		err = c.Conn.Close()
		c.unregister()
	})
	// A closing alert that cannot be sent is not an error, because the peer would not receive it.
	if errors.Is(err, net.ErrClosed) || isTimeout(err) {
		return nil
	}
	return err
}

// abort interrupts pending reads and writes. The connection's owner must still call Close.
func (c *Conn) abort() {
	c.cancel()
	_ = c.socket.Close() // the connection's users receive an error in any case
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}
