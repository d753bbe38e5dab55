package route

import (
	"cmp"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// overloadRetry is the delay suggested to a publisher that found the queue full.
const overloadRetry = 250 * time.Millisecond

func overloaded(message string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeOverloaded, Retry: wire.RetryAfter, Reason: "publish_queue_full", RetryAfter: overloadRetry, Message: message,
	}
}

func notFound() *stream.Error {
	return &stream.Error{
		Code: wire.CodeNotFound, Retry: wire.RetryAfter, RetryAfter: time.Second, Message: "the stream was deleted", Err: stream.ErrClosed,
	}
}

func draining() *stream.Error {
	return &stream.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "the broker is shutting down", Err: stream.ErrClosed}
}

// unavailable is the error for a publish that found no owner in time. Nothing was written.
func unavailable(reason string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: cmp.Or(reason, stream.ReasonNotReady),
		Message: "no broker accepted the publish before the timeout; nothing was written",
	}
}

// unknownOutcome is the error for a publish that was sent but not acknowledged.
func unknown(message string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown, Message: message, Err: stream.ErrOutcomeUnknown,
	}
}

func isRefused(err error) bool {
	_, ok := errors.AsType[*stream.RefusedError](err)
	return ok
}

// retryClass is the handling of a failed publish.
type verdict uint8

const (
	final  verdict = iota // report the error to the publisher
	again                 // nothing was written, so retry at this or another broker
	unsure                // it may have been written, so retry only if it is idempotent
)

// classify returns the handling of an error. not_found and draining are final only for a local shard, because another
// broker may be lagging or shutting down.
func classify(err error, remote bool) verdict {
	e, ok := errors.AsType[*stream.Error](err)
	switch {
	case !ok:
		return final
	case errors.Is(err, stream.ErrNotLeader):
		return again
	case errors.Is(err, stream.ErrOutcomeUnknown):
		return unsure
	}
	switch e.Code {
	case wire.CodeNotLeader, wire.CodeShardUnavailable:
		return again
	case wire.CodeNotFound, wire.CodeDraining:
		if remote {
			return again
		}
	case wire.CodeQuorumTimeout, wire.CodeLeadershipLost, wire.CodeUnacknowledged:
		if e.Retry == wire.RetryOutcomeUnknown {
			return unsure
		}
		return again
	default:
	}
	return final
}

// timeoutError returns the error for an entry that is no longer retried.
func (e *entry) expired(reason string) error {
	if e.maybe {
		return unknown("timed out waiting for an acknowledgement; the publish may have been written")
	}
	if last, ok := errors.AsType[*stream.Error](e.last); ok && last.Code == wire.CodeNotFound {
		return last
	}
	return unavailable(reason)
}
