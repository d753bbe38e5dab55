package service

import (
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// MaxErrorText is the length in bytes at which an error sent to a client is truncated. It may quote the client's input.
const MaxErrorText = 512

// Errorf returns an error with the code's default retry class.
func Errorf(code wire.Code, format string, args ...any) *stream.Error {
	return &stream.Error{Code: code, Retry: code.DefaultRetry(), Message: fmt.Sprintf(format, args...)}
}

func retryAfter(code wire.Code, reason string, wait time.Duration, message string) *stream.Error {
	return &stream.Error{Code: code, Retry: wire.RetryAfter, Reason: reason, RetryAfter: wait, Message: message}
}

// Overloaded returns an error that asks the client to retry after Config.OverloadRetry.
func (s *Service) Overloaded(reason, message string) *stream.Error {
	return retryAfter(wire.CodeOverloaded, reason, s.OverloadRetry, message)
}

// DrainingError returns the error for new work during a shutdown.
func DrainingError() *stream.Error { return Errorf(wire.CodeDraining, "the broker is shutting down") }

// AsError returns the *stream.Error in err. It reports any other error as retryable, assuming that nothing was written.
func AsError(err error) *stream.Error {
	if e, ok := errors.AsType[*stream.Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*memory.Error](err); ok {
		return stream.NoMemory(e)
	}
	return &stream.Error{Code: wire.CodeInternal, Retry: wire.RetryNow, Message: "internal error", Err: err}
}

// Truncate returns s if it has at most limit bytes. Otherwise it cuts s at a rune boundary and appends an ellipsis.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit] + "..."
}
