package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"felix.dev/felix/internal/base/iolock"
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
// remote host disappears, an idle connection fails within 30 s. On Linux, a connection with unacknowledged data fails
// after Config.DeadAfter.
type Conn struct {
	net.Conn // the TLS connection
	// Node is the ID of the remote node. Kind and Target are the values that the dialing side passed to Dial.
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
	// Failing to send the TLS closing alert is not an error, because the peer is no longer reading.
	if errors.Is(err, net.ErrClosed) || isTimeout(err) {
		return nil
	}
	return err
}

// abort interrupts pending reads and writes. The connection's owner must still call Close.
func (c *Conn) abort() {
	c.cancel()
	_ = c.socket.Close() // pending reads and writes fail even if Close returns an error
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}
