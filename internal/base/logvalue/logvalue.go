package logvalue

import (
	"log/slog"
	"slices"
)

type carrier struct {
	slog.Handler

	values []any // newest first
}

// WithAttrs implements slog.Handler.
func (c *carrier) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &carrier{c.Handler.WithAttrs(attrs), c.values}
}

// WithGroup implements slog.Handler.
func (c *carrier) WithGroup(name string) slog.Handler {
	return &carrier{c.Handler.WithGroup(name), c.values}
}

func split(log *slog.Logger) (slog.Handler, []any) {
	if c, ok := log.Handler().(*carrier); ok {
		return c.Handler, c.values
	}
	return log.Handler(), nil
}

// Attach returns a logger that writes to log, and carries value beside log's values. Derived loggers carry them too.
func Attach(log *slog.Logger, value any) *slog.Logger {
	handler, values := split(log)
	return slog.New(&carrier{handler, slices.Concat([]any{value}, values)})
}

// Wrap returns a logger with log's values whose handler is the result of wrap.
func Wrap(log *slog.Logger, wrap func(slog.Handler) slog.Handler) *slog.Logger {
	handler, values := split(log)
	return slog.New(&carrier{wrap(handler), values})
}

// From returns the newest value of type T that log carries, or the zero value. log may be nil.
func From[T any](log *slog.Logger) (none T) {
	if log == nil {
		return none
	}
	_, values := split(log)
	for _, value := range values {
		if v, ok := value.(T); ok {
			return v
		}
	}
	return none
}
