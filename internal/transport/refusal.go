package transport

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"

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

// certificateAlerts are bad_certificate, certificate_expired, unknown_ca and certificate_required.
var certificateAlerts = []tls.AlertError{42, 45, 48, 116}

// IsCertificateRejected reports whether err contains the TLS alert of a server that lacks a valid client certificate.
func IsCertificateRejected(err error) bool {
	const firstCryptoError = 0x100 // QUIC adds the alert to this code
	return err != nil && slices.ContainsFunc(certificateAlerts, func(alert tls.AlertError) bool {
		return errors.Is(err, &quic.TransportError{Remote: true, ErrorCode: firstCryptoError + quic.TransportErrorCode(alert)}) ||
			strings.Contains(err.Error(), "remote error: "+alert.Error()) // over TCP, crypto/tls exports no type for a received alert
	})
}
