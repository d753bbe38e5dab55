package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	reasonMethod   = "method_not_allowed"
	reasonEncoding = "unsupported_encoding"
)

var (
	statusByCode = map[wire.Code]int{
		wire.CodeUnauthenticated: http.StatusUnauthorized,
		wire.CodeForbidden:       http.StatusForbidden,
		wire.CodeNotFound:        http.StatusNotFound,
		wire.CodeInvalidRequest:  http.StatusBadRequest,
		wire.CodeOverloaded:      http.StatusTooManyRequests,
		wire.CodeLimitExceeded:   http.StatusTooManyRequests,
	}
	statusByReason = map[string]int{
		wire.ReasonTooLarge:         http.StatusRequestEntityTooLarge,
		wire.ReasonCacheKeyTooLarge: http.StatusRequestEntityTooLarge,
		wire.ReasonKeyFilter:        http.StatusBadRequest,
		reasonConditionFailed:       http.StatusPreconditionFailed,
		stream.ReasonStandby:        http.StatusConflict,
		reasonMethod:                http.StatusMethodNotAllowed,
		reasonEncoding:              http.StatusUnsupportedMediaType,
		wire.CursorTooOld:           http.StatusRequestedRangeNotSatisfiable,
		wire.CursorPurged:           http.StatusRequestedRangeNotSatisfiable,
		wire.CursorInFuture:         http.StatusRequestedRangeNotSatisfiable,
	}
)

type errorBody struct {
	Code    string      `json:"code"`
	Message string      `json:"message"`
	Retry   string      `json:"retry"`
	Detail  errorDetail `json:"detail,omitzero"`
}

type errorDetail struct {
	Reason       string  `json:"reason,omitempty"`
	RetryAfterMS int64   `json:"retry_after_ms,omitempty"`
	Available    *uint64 `json:"available,omitempty"`
}

func newError(code wire.Code, reason, format string, args ...any) *stream.Error {
	return &stream.Error{Code: code, Retry: code.DefaultRetry(), Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return newError(wire.CodeInvalidRequest, "", format, args...)
}

// classify converts any error into a *stream.Error. It hides the text of an unknown error from the client.
func classify(err error) *stream.Error {
	if e, ok := errors.AsType[*stream.Error](err); ok {
		return e
	}
	if c, ok := errors.AsType[*stream.CursorError](err); ok {
		if c.Reason == stream.Purged {
			return newError(wire.CodeInvalidRequest, wire.CursorPurged,
				"compaction may have removed unread tombstones after offset %d; discard the shard's keys and read again from offset %d", c.Requested, c.Available)
		}
		return newError(wire.CodeInvalidRequest, string(c.Reason), "offset %d is out of range; the nearest available offset is %d", c.Requested, c.Available)
	}
	return newError(wire.CodeInternal, "", "internal error")
}

// retryable reports whether repeating a read can succeed without a change by the user.
func retryable(err error) bool {
	e := classify(err)
	return e.Retry != wire.RetryFatal && e.Code != wire.CodeNotFound
}

func statusOf(e *stream.Error) int {
	switch {
	case statusByReason[e.Reason] != 0:
		return statusByReason[e.Reason]
	case e.Retry == wire.RetryOutcomeUnknown: // not 429 or 503, which proxies and clients assume are safe to retry
		return http.StatusInternalServerError
	case statusByCode[e.Code] != 0:
		return statusByCode[e.Code]
	case e.Retry == wire.RetryFatal:
		return http.StatusInternalServerError
	}
	return http.StatusServiceUnavailable
}

func bodyOf(err error) errorBody {
	e := classify(err)
	body := errorBody{Code: e.Code.String(), Message: e.Message, Retry: e.Retry.String(), Detail: errorDetail{
		Reason: e.Reason, RetryAfterMS: (e.RetryAfter + time.Millisecond - 1).Milliseconds(),
	}}
	if c, ok := errors.AsType[*stream.CursorError](err); ok {
		body.Detail.Available = &c.Available
	}
	return body
}

// WriteError responds with err as a JSON body, and with the matching HTTP status and Retry-After header.
func WriteError(w http.ResponseWriter, err error) {
	e := classify(err)
	if e.Code == wire.CodeUnauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	if e.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int((e.RetryAfter+time.Second-1)/time.Second)))
	}
	writeJSON(w, statusOf(e), bodyOf(err))
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = newEncoder(w).Encode(v) // fails only if the client has disconnected
}
