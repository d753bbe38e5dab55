package loglimit

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/internal/base/audit"
)

const (
	maxLinesPerWindow = 20
	windowLength      = time.Minute
	// maxMessages is the number of tracked messages at which all windows are reset. The program has fewer messages.
	maxMessages = 1000
)

// New returns a rate-limited logger that writes to log.
func New(log *slog.Logger) *slog.Logger {
	return slog.New(newHandler(log.Handler()))
}

type handler struct {
	slog.Handler
	*windows
}

type windows struct {
	now func() time.Time

	mu        sync.Mutex
	byMessage map[string]*window
}

type window struct {
	until        time.Time
	lines        int
	droppedLines int
}

func newHandler(h slog.Handler) handler {
	return handler{h, &windows{now: time.Now, byMessage: make(map[string]*window)}}
}

// Handle implements slog.Handler.
func (l handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo || audit.Marked(ctx) {
		return l.Handler.Handle(ctx, r)
	}
	attrs, ok := l.allow(r.Message)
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
func (w *windows) allow(message string) ([]slog.Attr, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	s := w.byMessage[message]
	if s == nil {
		if len(w.byMessage) >= maxMessages {
			clear(w.byMessage)
		}
		s = &window{}
		w.byMessage[message] = s
	}
	var attrs []slog.Attr
	if !now.Before(s.until) {
		if s.droppedLines > 0 {
			attrs = append(attrs, slog.Int("leftOutBefore", s.droppedLines))
		}
		*s = window{until: now.Add(windowLength)}
	}
	s.lines++
	switch {
	case s.lines > maxLinesPerWindow:
		s.droppedLines++
		return nil, false
	case s.lines == maxLinesPerWindow:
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
