package relay

import (
	"errors"
	"strings"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// ReasonUpstream is the Reason of an error that is caused by an unreachable upstream.
const ReasonUpstream = wire.ReasonUpstreamUnavailable

// errHistoryFull reports that a wait for a history slot was cancelled or timed out.
var errHistoryFull = errors.New("relay: all history slots are in use")

// isUnsupported reports whether upstream, or a broker behind an upstream relay, is too old for a request.
func isUnsupported(err error) bool {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeFeatureNotEnabled {
		return true
	}
	_, ok := errors.AsType[*client.UnsupportedError](err)
	return ok
}

// isConnectionLost reports whether a request failed without a response from the broker that it was sent to.
func isConnectionLost(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == 0 && e.Retry == wire.RetryNow
}

// role returns what messages call the process that runs r.
func (r *Relay) role() string {
	if r.cfg.Proxy {
		return "broker"
	}
	return "relay"
}

// source returns what messages call the upstream.
func (r *Relay) source() string {
	if r.cfg.Proxy {
		return "the broker that serves the shard"
	}
	return "upstream"
}

// clientError converts an upstream error into a *stream.CursorError, *stream.TrimmedError or *stream.Error.
func (r *Relay) clientError(err error) error {
	if c, ok := errors.AsType[*client.CursorError](err); ok {
		cursor := &stream.CursorError{Reason: stream.CursorReason(c.Reason), Requested: c.Requested, Available: c.Available}
		if c.TrimHeaders != "" {
			return &stream.TrimmedError{CursorError: cursor, Headers: []byte(c.TrimHeaders)}
		}
		return cursor
	}
	return r.toStreamError(err)
}

func (r *Relay) toStreamError(err error) *stream.Error {
	if own, ok := errors.AsType[*stream.Error](err); ok {
		return own
	}
	if errors.Is(err, errHistoryFull) {
		return &stream.Error{
			Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "history_readers",
			Message: "too many subscribers are reading history through this " + r.role(), Err: err,
		}
	}
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code == 0 {
		return r.unreachableError(err)
	}
	out := &stream.Error{Code: e.Code, Retry: e.Retry, Reason: e.Reason, RetryAfter: e.RetryAfter, Message: e.Message, Err: err}
	if e.Code == wire.CodeForbidden { // this code and the next concern the credentials of the relay, not of the client
		out.Code, out.Retry, out.Reason, out.RetryAfter = wire.CodeShardUnavailable, wire.RetryAfter, wire.ReasonUpstreamForbidden, time.Second
		out.Message = "the relay's own token or ServiceAccount " + wire.UpstreamDenialText + ": " + strings.TrimPrefix(e.Message, "forbidden: ")
	}
	if e.Code == wire.CodeUnauthenticated || e.Code == wire.CodeRevoked {
		out.Code, out.Retry, out.Reason, out.RetryAfter = wire.CodeShardUnavailable, wire.RetryAfter, wire.ReasonUpstreamForbidden, time.Second
		out.Message = "upstream rejected the relay's own token, which is invalid, expired or revoked"
	}
	if e.Code == wire.CodeDraining || e.Code == wire.CodeNotLeader { // these describe an upstream broker, so report only that the shard is moving
		out.Code, out.Retry, out.Reason = wire.CodeShardUnavailable, wire.RetryNow, stream.ReasonMoving
	}
	return out
}

func (r *Relay) unreachableError(err error) *stream.Error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: ReasonUpstream,
		Message: r.source() + " cannot be reached", Err: err,
	}
}

func (r *Relay) closingError() *stream.Error {
	return &stream.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "the " + r.role() + " is shutting down"}
}
