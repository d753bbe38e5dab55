package tcpmux

import (
	"time"

	"felix.dev/felix/internal/transport"
)

// ALPN identifies version 1 of the multiplexer in the TLS handshake. Both peers must offer it.
const ALPN = "felix-mux/1"

// Config configures one end of a connection. The initial windows and the durations must be positive.
type Config struct {
	// StreamWindow and ConnWindow are the initial receive windows in bytes. They grow on demand to MaxStreamWindow and
	// MaxConnWindow, if those are larger.
	StreamWindow, MaxStreamWindow int64
	ConnWindow, MaxConnWindow     int64
	// AllowWindowIncrease, if set, approves each increase of the connection window. It must not call the connection.
	AllowWindowIncrease func(c transport.Conn, delta uint64) bool

	// MaxStreams and MaxUniStreams limit the streams that the peer may have open.
	MaxStreams, MaxUniStreams int64

	// After KeepAlive without receiving anything, the connection sends a ping. After IdleTimeout it closes.
	KeepAlive, IdleTimeout time.Duration
	// Heartbeat is how often the peer must send a frame while it is receiving data. This proves liveness on a slow
	// link, where a ping would be queued behind the data.
	Heartbeat time.Duration

	// HandshakeTimeout limits the handshakes of a Listener. Defaults to 5s.
	HandshakeTimeout time.Duration
	// OnAcceptError, if set, receives the errors that a Listener retries, at most once a minute.
	OnAcceptError func(error)
}
