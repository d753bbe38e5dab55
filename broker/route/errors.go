package route

import (
	"cmp"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// overloadRetryAfter is the delay suggested to a publisher that found the queue full.
const overloadRetryAfter = 250 * time.Millisecond

func overloadedError(message string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeOverloaded, Retry: wire.RetryAfter, Reason: "publish_queue_full", RetryAfter: overloadRetryAfter, Message: message,
	}
}

func notFoundError() *stream.Error {
	return &stream.Error{
		Code: wire.CodeNotFound, Retry: wire.RetryAfter, RetryAfter: time.Second, Message: "the stream was deleted", Err: stream.ErrClosed,
	}
}

func drainingError() *stream.Error {
	return &stream.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "the broker is shutting down", Err: stream.ErrClosed}
}

// unavailableError returns the error for a publish that found no owner in time. Nothing was written.
func unavailableError(reason string) *stream.Error {
	if reason == stream.ReasonStateNotLoaded {
		return stream.StateNotLoaded(nil)
	}
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: cmp.Or(reason, stream.ReasonNotReady),
		Message: "no broker accepted the publish before the timeout; nothing was written",
	}
}

// unknownOutcomeError returns the error for a publish that was sent but not acknowledged.
func unknownOutcomeError(message string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown, Message: message, Err: stream.ErrOutcomeUnknown,
	}
}

func isRefused(err error) bool {
	_, ok := errors.AsType[*stream.RefusedError](err)
	return ok
}

type retryClass uint8

const (
	permanent     retryClass = iota // report the error to the publisher
	retryable                       // nothing was written, so retry at this or another broker
	indeterminate                   // the publish may have been written, so retry only if it is idempotent
)

// classify returns whether a publish that failed with err may be retried. not_found and draining are permanent only for
// a local shard, because a remote broker may merely have an outdated catalog or be shutting down.
func classify(err error, remote bool) retryClass {
	e, ok := errors.AsType[*stream.Error](err)
	switch {
	case !ok:
		return permanent
	case errors.Is(err, stream.ErrNotLeader):
		return retryable
	case errors.Is(err, stream.ErrOutcomeUnknown):
		return indeterminate
	}
	switch e.Code {
	case wire.CodeNotLeader, wire.CodeShardUnavailable:
		return retryable
	case wire.CodeNotFound, wire.CodeDraining:
		if remote {
			return retryable
		}
	case wire.CodeQuorumTimeout, wire.CodeLeadershipLost, wire.CodeUnacknowledged:
		if e.Retry == wire.RetryOutcomeUnknown {
			return indeterminate
		}
		return retryable
	default:
	}
	return permanent
}

// timeoutError returns the error to report when the forwarder stops retrying the publish.
func (e *entry) timeoutError(reason string) error {
	if e.maybeWritten {
		return unknownOutcomeError("timed out waiting for an acknowledgement; the publish may have been written")
	}
	if last, ok := errors.AsType[*stream.Error](e.lastErr); ok && last.Code == wire.CodeNotFound {
		return last
	}
	return unavailableError(reason)
}
