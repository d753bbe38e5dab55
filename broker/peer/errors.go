package peer

import (
	"errors"
	"fmt"
)

var (
	// ErrUnreachable means that nothing was sent, because no connection could be obtained. A retry can succeed once the
	// peer is up and its address is known.
	ErrUnreachable = errors.New("peer unreachable")
	// ErrUnanswered means that a call was sent but no response arrived. The call may have been executed.
	ErrUnanswered = errors.New("call was sent but no response was received")
	// ErrCertificate means that one side rejected the other's certificate, or that a side has no certificate. A retry
	// can succeed only after the certificates change.
	ErrCertificate = errors.New("peer certificate not accepted")
	// ErrProtocol means that the remote side violated or does not implement this protocol.
	ErrProtocol = errors.New("not a felix peer")
	// ErrTooLarge means that a body exceeds Config.MaxCallBytes.
	ErrTooLarge = errors.New("call body too large")
	// ErrClosed means that this broker's transport is closed.
	ErrClosed = errors.New("peer transport is closed")
)

// Reason identifies why a connection was rejected. It is sent in the hello response, so its values must not change.
type Reason byte

// Reasons for rejecting a connection.
const (
	RefusedHello       Reason = 1 // the hello could not be read
	RefusedVersion     Reason = 2 // the hello's version is unsupported
	RefusedCluster     Reason = 3 // the cluster IDs differ
	RefusedNode        Reason = 4 // the node is not the one that was dialed
	RefusedCertificate Reason = 5 // the certificate does not match the claimed node ID
	RefusedKind        Reason = 6 // the connection's Kind has no handler
	RefusedBusy        Reason = 7 // too many connections
	RefusedClosing     Reason = 8 // the broker is shutting down
	RefusedRecovering  Reason = 9 // the broker has not finished its forced recovery
)

func (r Reason) String() string {
	switch r {
	case RefusedHello:
		return "hello could not be read"
	case RefusedVersion:
		return "unsupported protocol version"
	case RefusedCluster:
		return "cluster id mismatch"
	case RefusedNode:
		return "node id mismatch"
	case RefusedCertificate:
		return "certificate does not name the node"
	case RefusedKind:
		return "unsupported connection kind"
	case RefusedBusy:
		return "too many connections"
	case RefusedClosing:
		return "shutting down"
	case RefusedRecovering:
		return "forced recovery in progress"
	}
	return fmt.Sprintf("reason %d", byte(r))
}

// RefusedError reports a rejected hello. No application data was sent. With RefusedCluster, RefusedNode and
// RefusedCertificate, the dialing side may be the one that rejected the connection.
type RefusedError struct {
	Reason Reason
	// Addr is the dialed address. Node and Cluster identify the remote broker, and are empty if it did not send them.
	Addr, Node, Cluster string
	// Message is a human-readable detail.
	Message string
}

func (e *RefusedError) Error() string {
	text := fmt.Sprintf("peer %s: connection refused: %s", e.Addr, e.Reason)
	if e.Message != "" {
		text += ": " + e.Message
	}
	return text
}

// Temporary reports whether the peer is busy, recovering, shutting down or has no handler yet, so that a retry may succeed.
func (e *RefusedError) Temporary() bool {
	return e.Reason == RefusedBusy || e.Reason == RefusedClosing || e.Reason == RefusedKind || e.Reason == RefusedRecovering
}

// Error codes that the transport returns. Handlers may define others.
const (
	CodeUnknownMethod = "unknown_method"
	CodeBadRequest    = "bad_request"
	CodeTooLarge      = "too_large"
	CodeTimeout       = "timeout" // the caller's deadline passed in the handler; the call may have been executed
	CodeInternal      = "internal"
)

// Error is the error response to a call. A handler returns an *Error to choose the code. Other errors become
// CodeTimeout or CodeInternal.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Retry reports that the call was not executed and may succeed later.
	Retry bool `json:"retry,omitempty"`
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }
