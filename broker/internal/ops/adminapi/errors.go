package adminapi

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// clusterRetryMS is the retry delay, in milliseconds, that is suggested to clients after a transient cluster error.
const clusterRetryMS = 1000

func adminError(err error) error {
	if errors.Is(err, registry.ErrClosed) {
		return &admin.Error{Code: admin.CodeDraining, Retry: admin.RetryNow, Message: "the broker is shutting down"}
	}
	if e, ok := errors.AsType[*capability.NotFinalizedError](err); ok {
		out := &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryFatal, Message: e.Error(), Detail: &admin.Detail{Reason: capability.Reason}}
		if e.Cause != nil { // implicit finalization failed; a retry succeeds once all brokers are upgraded
			out.Retry, out.Detail.RetryAfterMS = admin.RetryAfter, clusterRetryMS
		}
		return out
	}
	if _, ok := errors.AsType[*cluster.Error](err); ok {
		return clusterError(err)
	}
	if e, ok := errors.AsType[*stream.Error](err); ok {
		text := e.Message
		if e.Err != nil {
			text = fmt.Sprintf("%s: %v", e.Message, e.Err)
		}
		out := &admin.Error{Code: admin.Code(e.Code.String()), Retry: admin.Retry(e.Retry.String()), Message: text}
		if e.Code == wire.CodeOverloaded {
			out.Detail = &admin.Detail{Reason: e.Reason, RetryAfterMS: uint64(e.RetryAfter.Milliseconds())}
		}
		return out
	}
	return err
}

func clusterError(err error) error {
	e, ok := errors.AsType[*cluster.Error](err)
	if !ok {
		return err
	}
	out := &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryFatal, Message: e.Message}
	switch e.Code {
	case cluster.CodeNoLeader:
		out.Code = admin.CodeNoLeader
	case cluster.CodeNotFound:
		out.Code = admin.CodeNotFound
	case cluster.CodeInvalid:
		out.Code = admin.CodeInvalidRequest
	case cluster.CodeClosed:
		out.Code = admin.CodeDraining
	default:
	}
	switch {
	case e.Code == cluster.CodeOutcomeUnknown:
		out.Code, out.Retry = admin.CodeNoLeader, admin.RetryOutcomeUnknown
	case e.Retry:
		out.Retry, out.Detail = admin.RetryAfter, &admin.Detail{RetryAfterMS: clusterRetryMS}
	}
	return out
}

// pendingError reports a change that continues in the background.
func pendingError(format string, args ...any) *admin.Error {
	e := unavailableError(format, args...)
	e.Detail = &admin.Detail{Reason: admin.ReasonPending}
	return e
}
