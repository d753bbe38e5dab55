package auth

import (
	"errors"
	"fmt"
)

// Reason identifies why a token was rejected. The set is small and fixed, so it can be used as a metric label.
type Reason string

// Reasons for rejecting a token.
const (
	ReasonMissing       Reason = "missing"
	ReasonMalformed     Reason = "malformed"
	ReasonAlgorithm     Reason = "algorithm"
	ReasonUnknownTenant Reason = "unknown_tenant"
	ReasonSignature     Reason = "signature"
	ReasonExpired       Reason = "expired"
	ReasonNotYetValid   Reason = "not_yet_valid"
	ReasonIssuer        Reason = "issuer"
	ReasonAudience      Reason = "audience"
	ReasonSubject       Reason = "subject"
	ReasonTenant        Reason = "tenant"
	// ReasonReview means that the Kubernetes API server did not authenticate the token.
	ReasonReview Reason = "review"
	// ReasonRevoked means that the token was signed out, or issued before the cutoff of its subject's revocation.
	ReasonRevoked Reason = "revoked"
)

// Reasons lists every Reason.
func Reasons() []Reason {
	return []Reason{
		ReasonMissing, ReasonMalformed, ReasonAlgorithm, ReasonUnknownTenant, ReasonSignature,
		ReasonExpired, ReasonNotYetValid, ReasonIssuer, ReasonAudience, ReasonSubject, ReasonTenant, ReasonReview, ReasonRevoked,
	}
}

// Error reports a rejected token and never contains the token. Clients receive it as a non-retryable "unauthenticated"
// error, because only a different token can succeed.
type Error struct {
	Reason Reason
	Err    error // optional detail, which is only for the broker's log
	// Hint explains the rejection to the client, and may be empty. Unless the token's signature is valid, it depends only
	// on what the client sent.
	Hint string
}

// WithHint returns a message for the client, followed by the hint if there is one.
func (e *Error) WithHint(message string) string {
	if e.Hint == "" {
		return message
	}
	return message + ": " + e.Hint
}

// Error returns the reason and the detail.
func (e *Error) Error() string {
	if e.Err == nil {
		return "auth: token refused: " + string(e.Reason)
	}
	return fmt.Sprintf("auth: token refused: %s: %v", e.Reason, e.Err)
}

// Unwrap returns Err, which may be nil.
func (e *Error) Unwrap() error { return e.Err }

// ErrUnknownTenant is returned by a KeySource that has no keys for a tenant.
var ErrUnknownTenant = errors.New("no keys for this tenant")

func reject(r Reason, err error) *Error { return &Error{Reason: r, Err: err} }
