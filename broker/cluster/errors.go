package cluster

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/peer"
)

// Code classifies an Error.
type Code string

// Error codes.
const (
	// CodeNoLeader means that a Raft group, usually the metadata group, has no reachable leader. Nothing was changed.
	CodeNoLeader Code = "no_leader"
	// CodeOutcomeUnknown means that the operation may have taken effect, or may still do so.
	CodeOutcomeUnknown Code = "outcome_unknown"
	// CodeBusy means that a temporary condition, such as an unreachable broker, blocks the operation. Retry later.
	CodeBusy Code = "busy"
	// CodeClosed means that this broker is shutting down.
	CodeClosed Code = "closed"
	// CodeNotFound means that the broker or group does not exist.
	CodeNotFound Code = "not_found"
	// CodeInvalid means that the request is malformed.
	CodeInvalid Code = "invalid"
	// CodeRefused means that the operation is unsafe in the current state, or that the catalog rejected it.
	CodeRefused Code = "refused"
	// CodeForeign means that the data directory belongs to another cluster or broker, or to a standalone
	// broker.
	CodeForeign Code = "foreign_data"
	// CodeTaken means that another running broker has this node id.
	CodeTaken Code = "node_taken"
	// CodeRemoved means that this broker was removed or fenced, or that its node id now belongs to another data
	// directory.
	CodeRemoved Code = "removed"
	// CodeVersion means that a protocol or format version is not supported.
	CodeVersion Code = "version"
	// CodeDamaged means that this broker's stored cluster state is corrupt or missing.
	CodeDamaged Code = "damaged"
	// CodeDiverged means that this broker's catalog conflicts with the majority's catalog. The next start rebuilds it.
	CodeDiverged Code = "diverged"
)

// Error is a cluster error. Its fields are preserved when an RPC returns the error to another broker.
type Error struct {
	Code    Code
	Message string
	Retry   bool // whether retrying the same request may succeed
}

// Error returns the message.
func (e *Error) Error() string { return "cluster: " + e.Message }

// Retryable reports whether retrying may succeed.
func (e *Error) Retryable() bool { return e.Retry }

// Is reports whether target is a sentinel error, such as ErrRemoved, with the same code.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && t.Message == ""
}

// Sentinel errors for use with errors.Is.
var (
	ErrNoLeader       = &Error{Code: CodeNoLeader}
	ErrOutcomeUnknown = &Error{Code: CodeOutcomeUnknown}
	ErrRemoved        = &Error{Code: CodeRemoved}
	ErrForeign        = &Error{Code: CodeForeign}
	ErrTaken          = &Error{Code: CodeTaken}
	ErrNotFound       = &Error{Code: CodeNotFound}
	ErrRefused        = &Error{Code: CodeRefused}
	ErrDiverged       = &Error{Code: CodeDiverged}
	ErrClosed         = &Error{Code: CodeClosed}
)

// decommissionedError reports that a broker was drained, and then removed while its process was running.
type decommissionedError struct{ error }

func (e decommissionedError) Unwrap() error { return e.error }

// Decommissioned tells `felix serve` that the broker has stopped as requested.
func (decommissionedError) Decommissioned() {}

func permanentError(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func retryableError(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...), Retry: true}
}

// toPeerError converts an *Error to its RPC form. Other errors are returned unchanged.
func toPeerError(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		return &peer.Error{Code: string(e.Code), Message: e.Message, Retry: e.Retry}
	}
	return err
}

// fromPeerError converts an RPC error to an *Error if it has one of this package's codes other than CodeDiverged. Other
// errors, such as transport failures, are returned unchanged.
func fromPeerError(err error) error {
	peerErr, ok := errors.AsType[*peer.Error](err)
	if !ok {
		return err
	}
	switch c := Code(peerErr.Code); c {
	case CodeNoLeader, CodeOutcomeUnknown, CodeBusy, CodeClosed, CodeNotFound, CodeInvalid, CodeRefused, CodeForeign, CodeTaken,
		CodeRemoved, CodeVersion, CodeDamaged:
		return &Error{Code: c, Message: peerErr.Message, Retry: peerErr.Retry}
	default:
		return err
	}
}

func isPermanent(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && !e.Retry
}

func isCanceled(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
