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

// errorOf makes an *Error of the parts of an error message. Without a class the code's own is taken; without a code
// everything may be retried, except for what is forbidden, which is known by its text.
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
		e.RetryAfter = millis(detail.RetryAfterMS)
	}
	return e
}

// errorOfAck makes an *Error of a failed ack.
func errorOfAck(a *wire.Ack) *Error {
	e := &Error{Message: a.Message}
	if a.HasCode {
		e.Code, e.Retry = a.Code, a.Retry
	} else {
		e.Retry = retryByText(a.Message)
	}
	if a.HasDetail {
		e.Reason = a.Reason
		e.RetryAfter = millis(a.RetryAfterMS)
	}
	return e
}

// millis reads a wait from the wire. More than an hour is not a suggestion but a mistake.
func millis(ms uint64) time.Duration {
	return min(time.Duration(min(ms, uint64(time.Hour/time.Millisecond)))*time.Millisecond, time.Hour)
}

func unexpected(request string, m wire.Message) error {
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

// unknownOutcome is the error of a publish whose answer will not come.
func unknownOutcome(cause error) error {
	return &Error{
		Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown,
		Message: "the records were sent but not acknowledged", Err: cause,
	}
}

// retryByText is the class of a refusal that came without a code: only what is forbidden is known to be final.
func retryByText(message string) wire.Retry {
	if strings.Contains(message, "forbidden") {
		return wire.RetryFatal
	}
	return wire.RetryNow
}

// final says that a publisher does not send again what was refused so. A full stream may take it later, but that is up
// to age or to people: who publishes is to know.
func (e *Error) final() bool { return e.Retry == wire.RetryFatal || e.Reason == ReasonStreamFull }

// retryable says whether the same subscribe may succeed later.
func retryable(err error) bool {
	if isA[*ConnectError](err) {
		return true
	}
	if isA[*ProtocolError](err) || isA[*UnsupportedError](err) || isA[*CursorError](err) || isA[*tokencache.SourceError](err) {
		return false
	}
	if e, ok := errors.AsType[*Error](err); ok {
		// A subscribe changes nothing, so an unknown outcome is as good as none.
		return e.Retry != wire.RetryFatal
	}
	return !errors.Is(err, ErrClosed)
}

// resendable reports whether a request had no effect and may succeed without the application's help.
func resendable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return isA[*ConnectError](err)
	}
	return e.Is(ErrRetryable) && (movesOver(e) && e.Retry != wire.RetryAfter || credentialsEnded(e) != nil ||
		e.Code == wire.CodeOverloaded && !e.final())
}

// movesOver says of a broker's refusal that another broker may do better: this one may be cut off from those that could serve.
func movesOver(err error) bool {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Reason == string(wire.RefusedNotLeader)
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	if e.Code == 0 {
		return e.Retry == wire.RetryNow && e.Err != nil // this client's own: no answer in time, or a lost connection
	}
	return slices.Contains([]wire.Code{
		wire.CodeShardUnavailable, wire.CodeNotLeader, wire.CodeDraining, wire.CodeQuorumTimeout, wire.CodeLeadershipLost,
	}, e.Code)
}

// finalDialError says that other addresses would answer the same.
func finalDialError(err error) bool {
	refused, ok := errors.AsType[*Error](err)
	return ok && refused.Retry == wire.RetryFatal || errors.Is(err, ErrClosed) || isA[*tokencache.SourceError](err)
}

// askedWait is what a broker suggested.
func askedWait(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.RetryAfter
	}
	return 0
}

func isDraining(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == wire.CodeDraining
}

// credentialsEnded returns the error with which a broker ended a stream whose token is no longer valid, or nil. The
// stream's unanswered publishes were not stored.
func credentialsEnded(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if ok && e.Code == wire.CodeUnauthenticated && (e.Reason == wire.ReasonTokenExpired || e.Reason == wire.ReasonKeyRemoved) {
		return e
	}
	return nil
}

// isAnswer says that a broker, or the application's own token source, has decided. Everything else is a loss.
func isAnswer(err error) bool {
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
