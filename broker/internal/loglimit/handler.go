package loglimit

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxLinesPerWindow is how many lines with the same message are logged in a window.
	limitLines  = 20
	limitWindow = time.Minute
	// maxMessages limits the tracked messages. It exceeds the number of distinct log messages in the program.
	limitMessages = 1000
)

// New returns a rate-limited logger that writes to log.
func New(log *slog.Logger) *slog.Logger { return slog.New(newHandler(log.Handler())) }

type handler struct {
	slog.Handler
	*windows
}

type windows struct {
	now func() time.Time

	mu   sync.Mutex
	seen map[string]*window
}

type window struct {
	until   time.Time
	lines   int
	leftOut int
}

func newHandler(h slog.Handler) handler {
	return handler{h, &windows{now: time.Now, seen: make(map[string]*window)}}
}

// Handle implements slog.Handler.
func (l handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return l.Handler.Handle(ctx, r)
	}
	attrs, ok := l.pass(r.Message)
	if !ok {
		return nil
	}
	if len(attrs) > 0 {
		r = r.Clone()
		r.AddAttrs(attrs...)
	}
	return l.Handler.Handle(ctx, r)
}

// allow reports whether a line may be logged, and returns the attributes to add to it.
func (w *windows) pass(message string) ([]slog.Attr, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	s := w.seen[message]
	if s == nil {
		if len(w.seen) >= limitMessages {
			clear(w.seen)
		}
		s = &window{}
		w.seen[message] = s
	}
	var attrs []slog.Attr
	if !now.Before(s.until) {
		if s.leftOut > 0 {
			attrs = append(attrs, slog.Int("leftOutBefore", s.leftOut))
		}
		*s = window{until: now.Add(limitWindow)}
	}
	s.lines++
	switch {
	case s.lines > limitLines:
		s.leftOut++
		return nil, false
	case s.lines == limitLines:
		attrs = append(attrs, slog.Time("moreLeftOutUntil", s.until))
	}
	return attrs, true
}

// WithAttrs implements slog.Handler.
func (l handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{l.Handler.WithAttrs(attrs), l.windows}
}

// WithGroup implements slog.Handler.
func (l handler) WithGroup(name string) slog.Handler {
	return handler{l.Handler.WithGroup(name), l.windows}
}
