package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/tokencache"
)

// errorOf builds an *Error from the fields of an error message. If retry is empty, the retry class is the code's
// default, or is derived from the message text if the code is missing or unknown.
func errorOf(message, code, retry string, detail *wire.ErrorDetail) *Error {
	e := &Error{Message: message}
	known := false
	if code != "" {
		if e.Code, known = wire.ParseCode(code); !known {
			e.Message = message + " [" + code + "]"
		}
	}
	switch {
	case retry != "":
		e.Retry = wire.ParseRetry(retry)
	case known:
		e.Retry = e.Code.DefaultRetry()
	default:
		e.Retry = retryByText(message)
	}
	if detail != nil {
		e.Reason = detail.Reason
		e.RetryAfter = retryDelayOf(detail.RetryAfterMS)
	}
	return e
}

func errorOfAck(a *wire.Ack) *Error {
	e := &Error{Message: a.Message}
	if a.HasCode {
		e.Code, e.Retry = a.Code, a.Retry
	} else {
		e.Retry = retryByText(a.Message)
	}
	if a.HasDetail {
		e.Reason = a.Reason
		e.RetryAfter = retryDelayOf(a.RetryAfterMS)
	}
	return e
}

// retryDelayOf converts a broker's retry delay from milliseconds, and caps it at one hour.
func retryDelayOf(ms uint64) time.Duration {
	return min(time.Duration(min(ms, uint64(time.Hour/time.Millisecond)))*time.Millisecond, time.Hour)
}

func invalidRequest(format string, args ...any) error {
	return &Error{Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Message: fmt.Sprintf(format, args...)}
}

func unexpectedResponse(request string, m wire.Message) error {
	return &ProtocolError{Where: whereControl, Err: fmt.Errorf("unexpected response to %s: %q", request, m.MessageType())}
}

func cursorErrorOf(m *wire.SubscribeCursorError) *CursorError {
	e := &CursorError{Reason: m.Reason, Requested: m.Requested, Available: m.Available}
	if m.TrimHeaders != nil {
		e.TrimHeaders = string(*m.TrimHeaders)
	}
	return e
}

func refusedErrorOf(m *wire.PublishRefused) *RefusedError {
	return &RefusedError{Reason: string(m.Reason.Kind), Expected: m.Reason.Expected, Message: m.Message}
}

// unknownOutcome returns the error for records that were sent and will not be acknowledged.
func unknownOutcome(cause error) error {
	return &Error{
		Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown,
		Message: "the records were sent but not acknowledged", Err: cause,
	}
}

// retryByText returns the retry class of an error without a code. Only a permission error is known to be permanent.
// A broker that has not negotiated error codes sends only text.
func retryByText(message string) wire.Retry {
	if strings.Contains(message, "forbidden") {
		return wire.RetryFatal
	}
	return wire.RetryNow
}

// permanent reports whether a publisher must not retry after e. A full stream may accept records later, but only after
// retention or an administrator frees space, so the application must see the error.
func (e *Error) permanent() bool { return e.Retry == wire.RetryFatal || e.Reason == ReasonStreamFull }

// retryable reports whether a request that is safe to repeat, such as a subscribe, may succeed later.
func retryable(err error) bool {
	if isA[*ConnectError](err) {
		return true
	}
	if isA[*ProtocolError](err) || isA[*UnsupportedError](err) || isA[*CursorError](err) || isA[*tokencache.SourceError](err) {
		return false
	}
	if e, ok := errors.AsType[*Error](err); ok {
		// The request is safe to repeat, so an unknown outcome is retryable too.
		return e.Retry != wire.RetryFatal
	}
	return !errors.Is(err, ErrClosed)
}

// resendable reports whether the request that failed with err had no effect and can be resent automatically.
func resendable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return isA[*ConnectError](err)
	}
	return e.Is(ErrRetryable) && (shouldFailOver(e) && e.Retry != wire.RetryAfter || asCredentialsEnded(e) != nil ||
		e.Code == wire.CodeOverloaded && !e.permanent())
}

// shouldFailOver reports whether another broker may succeed after err. For example, the broker that failed may be
// partitioned from the shard's leader.
func shouldFailOver(err error) bool {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Reason == string(wire.RefusedNotLeader)
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	if e.Code == 0 {
		return e.Retry == wire.RetryNow && e.Err != nil // a client-side timeout or lost connection
	}
	return slices.Contains([]wire.Code{
		wire.CodeShardUnavailable, wire.CodeNotLeader, wire.CodeDraining, wire.CodeQuorumTimeout, wire.CodeLeadershipLost,
	}, e.Code)
}

// isFinalDialError reports whether dialing any other address would fail in the same way.
func isFinalDialError(err error) bool {
	refused, ok := errors.AsType[*Error](err)
	return ok && refused.Retry == wire.RetryFatal || errors.Is(err, ErrClosed) || isA[*tokencache.SourceError](err)
}

func retryAfterOf(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.RetryAfter
	}
	return 0
}

func isDraining(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == wire.CodeDraining
}

// asCredentialsEnded returns err as an *Error if the broker ended a transport stream because the token expired, was
// revoked or lost its signing key, and otherwise nil. The broker discarded that stream's unacknowledged publishes.
func asCredentialsEnded(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if ok && (e.Code == wire.CodeRevoked || e.Code == wire.CodeUnauthenticated && (e.Reason == wire.ReasonTokenExpired || e.Reason == wire.ReasonKeyRemoved)) {
		return e
	}
	return nil
}

// isDefinitive reports whether err is already classified, unlike a raw network error, and can be returned unchanged.
func isDefinitive(err error) bool {
	return isA[*Error](err) || isA[*UnsupportedError](err) || isA[*ProtocolError](err) || isA[*tokencache.SourceError](err)
}

func isA[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

func codeOf(err error) wire.Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}
