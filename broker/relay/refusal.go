package relay

import (
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// ReasonUpstream is the Reason of a refusal because upstream cannot be reached.
const ReasonUpstream = "upstream_unavailable"

// reasonForbidden is that of one because the relay itself may not.
const reasonForbidden = "upstream_forbidden"

// errHistoryFull is a reader of history whose turn did not come.
var errHistoryFull = errors.New("relay: all history slots are in use")

// refusal is what clients are told of an error of upstream: what it said itself, if it
// did. Of type *stream.CursorError or *stream.Error.
func refusal(err error) error {
	if c, ok := errors.AsType[*client.CursorError](err); ok {
		cursor := &stream.CursorError{Reason: stream.CursorReason(c.Reason), Requested: c.Requested, Available: c.Available}
		if c.TrimHeaders != "" {
			return &stream.TrimmedError{CursorError: cursor, Headers: []byte(c.TrimHeaders)}
		}
		return cursor
	}
	return asError(err)
}

func asError(err error) *stream.Error {
	if own, ok := errors.AsType[*stream.Error](err); ok {
		return own
	}
	if errors.Is(err, errHistoryFull) {
		return &stream.Error{
			Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "history_readers",
			Message: "too many subscribers are reading history through this relay", Err: err,
		}
	}
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code == 0 {
		return unreachable(err)
	}
	out := &stream.Error{Code: e.Code, Retry: e.Retry, Reason: e.Reason, RetryAfter: e.RetryAfter, Message: e.Message, Err: err}
	if e.Code == wire.CodeForbidden || e.Code == wire.CodeUnauthenticated { // the relay may not, whatever the client may
		out.Code, out.Retry, out.Reason, out.RetryAfter = wire.CodeShardUnavailable, wire.RetryAfter, reasonForbidden, time.Second
		out.Message = "upstream denied the relay access to the stream; the relay's own ServiceAccount or token needs the publish or subscribe permission on it"
	}
	if e.Code == wire.CodeDraining || e.Code == wire.CodeNotLeader { // a broker of upstream, not this one
		out.Code, out.Retry, out.Reason = wire.CodeShardUnavailable, wire.RetryNow, stream.ReasonMoving
	}
	return out
}

// unreachable is a refusal because upstream does not answer.
func unreachable(err error) *stream.Error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: ReasonUpstream,
		Message: "upstream cannot be reached", Err: err,
	}
}

// closing is a refusal because the relay is shutting down.
func closing() *stream.Error {
	return &stream.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "the relay is shutting down"}
}
