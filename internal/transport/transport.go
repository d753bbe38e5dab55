package transport

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/quic-go/quic-go"
)

// Listener accepts connections that have completed their handshake.
type Listener interface {
	// Accept returns the next connection, or an error once the listener is closed.
	Accept() (Conn, error)
	Addr() net.Addr
	// Close stops accepting. Established connections stay open.
	Close() error
}

// Conn is an encrypted connection that multiplexes streams. Values are comparable.
type Conn interface {
	// OpenStream and OpenUniStream block while the peer's stream limit is reached.
	OpenStream(context.Context) (Stream, error)
	OpenUniStream(context.Context) (SendStream, error)
	AcceptStream(context.Context) (Stream, error)
	AcceptUniStream(context.Context) (ReceiveStream, error)
	// HandleStreams returns immediately, and from then on calls handle for each stream that the peer opens. Unlike the
	// Accept methods, it needs no waiting goroutine over TCP. The done callback runs on a separate goroutine after the
	// connection has ended and the last call of handle has returned. Call HandleStreams only once.
	HandleStreams(handle StreamHandler, done func())
	// CloseWithError closes the connection. Data that has not been sent may be discarded.
	CloseWithError(quic.ApplicationErrorCode, string) error
	// Context returns a context that is cancelled when the connection ends. The cause is the connection's error.
	Context() context.Context
	RemoteAddr() net.Addr
	State() State
	// BytesSent returns the number of bytes passed to the network.
	BytesSent() uint64
}

// StreamHandler receives a stream; out is nil if it is unidirectional. Calls may be concurrent and must not block.
type StreamHandler func(in ReceiveStream, out SendStream)

// State describes an established connection.
type State struct {
	TLS tls.ConnectionState
	// GSO reports whether the connection uses UDP segmentation offload.
	GSO bool
}

// SendStream is the sending side of a stream.
type SendStream interface {
	// Close sends a FIN after the data already written.
	io.WriteCloser
	// TryWriteAll writes all of the bytes without blocking, or writes none and returns an error. Use it for small
	// writes.
	TryWriteAll([]byte) error
	// CancelWrite resets the stream.
	CancelWrite(quic.StreamErrorCode)
	SetWriteDeadline(time.Time) error
	// Context returns a context that is cancelled when either peer closes or resets the sending side.
	Context() context.Context
}

// ReceiveStream is the receiving side of a stream.
type ReceiveStream interface {
	io.Reader
	StreamID() quic.StreamID
	// CancelRead discards unread data and asks the peer to stop sending.
	CancelRead(quic.StreamErrorCode)
	SetReadDeadline(time.Time) error
}

// Stream is a bidirectional stream.
type Stream interface {
	SendStream
	ReceiveStream
	SetDeadline(time.Time) error
}
