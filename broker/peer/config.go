package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"felix.dev/felix/internal/transport/network"
)

// Config configures a Transport. Zero values select the defaults, which are shown in square brackets.
type Config struct {
	// NodeID identifies this broker. Required, at most 128 bytes.
	NodeID string
	// Cluster returns the broker's cluster ID and is called for each connection. If it is nil or returns "", the broker
	// belongs to no cluster yet and cluster IDs are not compared.
	Cluster func() string
	// Recovering, if set, is called for each incoming connection. While it returns true, the connection is rejected with
	// RefusedRecovering.
	Recovering func() bool
	// Listen is the TCP address to listen on. Required.
	Listen string

	// Certificate and CAs are required. They are called for each handshake; pki.Files implements both.
	Certificate func() (*tls.Certificate, error)
	CAs         func() *x509.CertPool

	// Resolve returns a node's current address as host:port. It is called for each dial, and host names are looked up
	// each time. Dial and Call require it.
	Resolve func(node string) (addr string, ok bool)
	// DialNet opens the connection underneath TLS [TCP]. Tests use it to inject faults.
	DialNet func(ctx context.Context, addr string) (net.Conn, error)
	// Network replaces the operating system's sockets in Felix's own simulations. Leave it nil.
	Network network.Host

	// HandshakeTimeout limits connection setup on both sides: dialing, TLS, the hello and its response [5 s].
	HandshakeTimeout time.Duration
	// DeadAfter is how long a peer may accept no data before its connection is closed. A peer stops accepting data when
	// its host is down or its process hangs. Linux only [10 s].
	DeadAfter time.Duration
	// MaxHandshakes limits the incoming connections that have not sent a hello. At the limit, a new connection closes
	// the oldest one [128].
	MaxHandshakes int
	// MaxConns and MaxConnsPerPeer limit established incoming connections, in total and from one node. Further
	// connections are rejected with RefusedBusy [4096, 512].
	MaxConns, MaxConnsPerPeer int

	// MaxCallBytes limits the body of a request or response. A larger body fails the call [4 MiB].
	MaxCallBytes int
	// MaxCallsPerPeer limits the calls in flight to one destination. Further calls wait [64].
	MaxCallsPerPeer int
	// CallTimeout is the timeout of a call whose context has no deadline. The serving side also closes the connection
	// if reading a request or writing a response takes longer [10 s].
	CallTimeout time.Duration
	// IdleTimeout is how long an unused call connection stays open [1 min].
	IdleTimeout time.Duration

	// Log is optional.
	Log *slog.Logger
}

const (
	// maxNameBytes limits the length of a node or cluster ID, and maxTargetBytes the length of Conn.Target. The limits
	// are needed because a hello is read before its sender is identified.
	maxNameBytes   = 128
	maxTargetBytes = 1024
)

// Validate returns all configuration errors.
func (c *Config) Validate() error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf("peer: "+format, args...)) }
	if c.NodeID == "" || len(c.NodeID) > maxNameBytes {
		fail("node id %q: must be 1 to %d bytes", c.NodeID, maxNameBytes)
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		fail("listen: %w", err)
	}
	if c.Certificate == nil || c.CAs == nil {
		fail("certificate and CAs are required")
	}
	for _, n := range []struct {
		name  string
		value int64
	}{
		{"handshake timeout", int64(c.HandshakeTimeout)},
		{"dead peer timeout", int64(c.DeadAfter)},
		{"handshakes", int64(c.MaxHandshakes)},
		{"connections", int64(c.MaxConns)},
		{"connections per peer", int64(c.MaxConnsPerPeer)},
		{"call bytes", int64(c.MaxCallBytes)},
		{"calls per peer", int64(c.MaxCallsPerPeer)},
		{"call timeout", int64(c.CallTimeout)},
		{"idle timeout", int64(c.IdleTimeout)},
	} {
		if n.value < 0 {
			fail("%s: %d is negative", n.name, n.value)
		}
	}
	if c.MaxCallBytes > maxFrame {
		fail("call bytes: %d is above %d", c.MaxCallBytes, maxFrame)
	}
	return errors.Join(errs...)
}

func (c *Config) setDefaults() {
	def := func(d *time.Duration, to time.Duration) {
		if *d == 0 {
			*d = to
		}
	}
	defInt := func(n *int, to int) {
		if *n == 0 {
			*n = to
		}
	}
	def(&c.HandshakeTimeout, 5*time.Second)
	def(&c.DeadAfter, 10*time.Second)
	def(&c.CallTimeout, 10*time.Second)
	def(&c.IdleTimeout, time.Minute)
	defInt(&c.MaxHandshakes, 128)
	defInt(&c.MaxConns, 4096)
	defInt(&c.MaxConnsPerPeer, 512)
	defInt(&c.MaxCallBytes, 4<<20)
	defInt(&c.MaxCallsPerPeer, 64)
	if c.Cluster == nil {
		c.Cluster = func() string { return "" }
	}
	if c.Resolve == nil {
		c.Resolve = func(string) (string, bool) { return "", false }
	}
	if c.DialNet == nil {
		d := net.Dialer{KeepAliveConfig: keepAlive, Control: userTimeout(c.DeadAfter)}
		c.DialNet = func(ctx context.Context, addr string) (net.Conn, error) {
			return network.Dial(ctx, c.Network, &d, "tcp", addr)
		}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}
