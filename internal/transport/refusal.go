package transport

import (
	"errors"

	"github.com/quic-go/quic-go"
)

// CloseConnectionLimit is the code with which a server closes a connection that exceeds a connection limit. The close
// reason names the limit.
const CloseConnectionLimit quic.ApplicationErrorCode = 6

// Refusal is an admission error that the client should receive. A listener completes the handshake only to report it,
// whereas it drops the connection after any other admission error. The source of a Refusal limits their rate.
type Refusal struct{ Err error }

func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.Err }

// IsConnectionLimit reports whether err contains a server's close with CloseConnectionLimit.
func IsConnectionLimit(err error) bool {
	return errors.Is(err, &quic.ApplicationError{Remote: true, ErrorCode: CloseConnectionLimit})
}

// IsRefused reports whether err contains QUIC's CONNECTION_REFUSED, which has no reason.
func IsRefused(err error) bool {
	return errors.Is(err, &quic.TransportError{Remote: true, ErrorCode: quic.ConnectionRefused})
}
