package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/rules/oldbroker"
)

// Code identifies the kind of error. Most codes are shared with the wire protocol.
type Code string

// Error codes.
const (
	CodeUnauthenticated  Code = "unauthenticated"
	CodeForbidden        Code = "forbidden"
	CodeNotFound         Code = "not_found"
	CodeInvalidRequest   Code = "invalid_request"
	CodeAlreadyExists    Code = "already_exists" // the name exists with different settings
	CodeConflict         Code = "conflict"       // the owner or incarnation does not match
	CodeLimitExceeded    Code = "limit_exceeded"
	CodeOverloaded       Code = "overloaded"
	CodeDraining         Code = "draining"
	CodeShardUnavailable Code = "shard_unavailable"
	CodeStorage          Code = "storage"
	CodeNoLeader         Code = "no_leader" // the cluster has no leader, so it cannot commit changes
	CodeRefused          Code = "refused"   // the operation is unsafe in the current state
	CodeInternal         Code = "internal"
)

// Retry is an error's retry class, as in the wire protocol.
type Retry string

// Retry classes.
const (
	RetryNow            Retry = "retry"           // nothing was changed; retry immediately
	RetryAfter          Retry = "retry_after"     // nothing was changed; retry after a delay
	RetryOutcomeUnknown Retry = "outcome_unknown" // the request may have been applied
	RetryFatal          Retry = "fatal"           // a retry would fail again
)

// Detail is additional information about an error.
type Detail struct {
	// Machine-readable cause.
	Reason string `json:"reason,omitempty"`
	// Suggested delay before retrying, in milliseconds.
	RetryAfterMS uint64 `json:"retry_after_ms,omitempty"`
}

// ReasonPending is the Detail.Reason of a change that was accepted, and completes without another request.
const ReasonPending = "pending"

// Error is the body of an error response.
type Error struct {
	// HTTP status. Zero selects the default for the code.
	Status int `json:"-"`
	// Machine-readable error code.
	Code Code `json:"code"`
	// Explanation, whose wording may change between releases.
	Message string `json:"message"`
	// Retry class.
	Retry Retry `json:"retry"`
	// Reason and retry delay, if any.
	Detail *Detail `json:"detail,omitempty"`
}

// Error returns the code and the message.
func (e *Error) Error() string { return fmt.Sprintf("admin: %s: %s", e.Code, e.Message) }

// Is matches a target with the same code and no message, as in errors.Is(err, &Error{Code: CodeNotFound}).
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && t.Message == ""
}

const (
	reasonUnknownPath = "unknown_path"
	reasonUndecided   = "undecided"
)

// IsUnknownPath reports whether err means that the broker lacks the requested route, as an earlier release may.
func IsUnknownPath(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if ok && e.Detail != nil {
		return e.Detail.Reason == reasonUnknownPath
	}
	return ok && oldbroker.LacksPath(e.Message)
}

const (
	reasonUnknownField = "unknown_field"
	reasonTLSRequired  = "tls_required" // set only by the client
)

// markUnknownField adds the reason to an error about a request's unknown field. The client calls it too, because
// releases up to 0.4.0 send no reason.
func markUnknownField(e *Error) *Error {
	if e.Detail == nil && strings.HasPrefix(e.Message, "body: ") && oldbroker.UnknownField(e.Message) != "" {
		e.Detail = &Detail{Reason: reasonUnknownField}
	}
	return e
}

func (c Code) status() int {
	switch c {
	case CodeUnauthenticated:
		return http.StatusUnauthorized
	case CodeForbidden:
		return http.StatusForbidden
	case CodeNotFound:
		return http.StatusNotFound
	case CodeInvalidRequest:
		return http.StatusBadRequest
	case CodeAlreadyExists, CodeConflict, CodeRefused:
		return http.StatusConflict
	case CodeLimitExceeded:
		return http.StatusUnprocessableEntity
	case CodeOverloaded:
		return http.StatusTooManyRequests
	case CodeDraining, CodeShardUnavailable, CodeNoLeader:
		return http.StatusServiceUnavailable
	case CodeStorage:
		return http.StatusInsufficientStorage
	case CodeInternal:
	}
	return http.StatusInternalServerError
}

func invalidRequest(format string, args ...any) *Error {
	return &Error{Code: CodeInvalidRequest, Retry: RetryFatal, Message: fmt.Sprintf(format, args...)}
}

func notFound(format string, args ...any) *Error {
	return &Error{Code: CodeNotFound, Retry: RetryFatal, Message: fmt.Sprintf(format, args...)}
}

// diskRetryMS is the suggested retry delay after a failed disk write.
const diskRetryMS = 5000

// toError converts err to an API error. An unrecognized error becomes CodeInternal, and its text is not exposed.
func toError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if e := auth.AsUndecided(err); e != nil {
		return &Error{
			Status: http.StatusServiceUnavailable, Code: CodeInternal, Retry: RetryAfter,
			Message: "the " + e.What + " could not be checked; the request was not applied",
			Detail:  &Detail{Reason: reasonUndecided, RetryAfterMS: uint64(e.RetryAfter.Milliseconds())},
		}
	}
	if e, ok := errors.AsType[*catalog.InvalidError](err); ok {
		return invalidRequest("%v", e)
	}
	if e, ok := errors.AsType[*catalog.WriteError](err); ok {
		out := &Error{
			Code: CodeStorage, Retry: RetryAfter, Message: e.Error(), Detail: &Detail{RetryAfterMS: diskRetryMS},
		}
		switch {
		case errors.Is(e, syscall.ENOSPC), errors.Is(e, syscall.EDQUOT):
			out.Detail.Reason = "disk_full"
		case errors.Is(e, syscall.EROFS):
			out.Detail.Reason = "read_only"
		}
		return out
	}
	if e, ok := transientError(err); ok {
		return e
	}
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return notFound("%v", err)
	case errors.Is(err, catalog.ErrExists):
		return &Error{Code: CodeAlreadyExists, Retry: RetryFatal, Message: err.Error()}
	case errors.Is(err, catalog.ErrStandby):
		return &Error{Code: CodeRefused, Retry: RetryFatal, Message: err.Error(), Detail: &Detail{Reason: ReasonStandby}}
	case errors.Is(err, catalog.ErrSuperseded):
		return &Error{Code: CodeRefused, Retry: RetryFatal, Message: err.Error(), Detail: &Detail{Reason: ReasonSuperseded}}
	case errors.Is(err, catalog.ErrConflict):
		return &Error{Code: CodeConflict, Retry: RetryFatal, Message: err.Error()}
	case errors.Is(err, auth.ErrTooManyStreams):
		return &Error{Code: CodeLimitExceeded, Retry: RetryFatal, Message: err.Error()}
	case errors.Is(err, catalog.ErrLimit):
		return &Error{Code: CodeLimitExceeded, Retry: RetryFatal, Message: err.Error()}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &Error{
			Status: http.StatusServiceUnavailable, Code: CodeInternal, Retry: RetryOutcomeUnknown,
			Message: "the request timed out or was canceled",
		}
	}
	return &Error{Code: CodeInternal, Retry: RetryOutcomeUnknown, Message: "internal error, see the broker's log"}
}

// shortRetryMS is the suggested retry delay for a transient condition.
const shortRetryMS = 500

// transientError returns the API error for a catalog error that a retry can resolve, such as a deletion in progress or
// a concurrent placement change. It returns false for other errors.
func transientError(err error) (*Error, bool) {
	for reason, target := range map[string]error{
		"deleting": catalog.ErrDeleting, "importing": catalog.ErrImporting,
		"placement": catalog.ErrPlacement, "stale": catalog.ErrStale,
	} {
		if errors.Is(err, target) {
			return &Error{
				Code: CodeRefused, Retry: RetryAfter, Message: err.Error(), Detail: &Detail{Reason: reason, RetryAfterMS: shortRetryMS},
			}, true
		}
	}
	return nil, false
}

func (e *Error) write(w http.ResponseWriter) {
	status := e.Status
	if status == 0 {
		status = e.Code.status()
	}
	switch {
	case status == http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case e.Detail != nil && e.Detail.RetryAfterMS > 0:
		w.Header().Set("Retry-After", strconv.FormatUint((e.Detail.RetryAfterMS+999)/1000, 10))
	}
	writeJSON(w, status, e)
}
