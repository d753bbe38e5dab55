package simcluster

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
)

// shownBytes is how much of the combined log a failed test prints.
const shownBytes = 24 << 10

func newLog(t testing.TB) *slog.Logger {
	options := &slog.HandlerOptions{ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && groups == nil && a.Value.Kind() == slog.KindTime {
			a.Value = slog.StringValue(a.Value.Time().UTC().Format("15:04:05.0000"))
		}
		return a
	}}
	if os.Getenv("FELIX_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(t.Output(), options))
	}
	var end tailBuffer // needs no lock, because the slog handler serializes writes
	t.Cleanup(func() {
		if t.Failed() {
			_, lines, _ := bytes.Cut(end[max(len(end)-shownBytes, 0):], []byte("\n"))
			t.Logf("end of the brokers' log:\n%s", lines)
		}
	})
	return slog.New(slog.NewTextHandler(&end, options))
}

// tailBuffer retains at least the last shownBytes that were written.
type tailBuffer []byte

func (t *tailBuffer) Write(p []byte) (int, error) {
	if len(*t) > 2*shownBytes {
		*t = append((*t)[:0], (*t)[len(*t)-shownBytes:]...)
	}
	*t = append(*t, p...)
	return len(p), nil
}

// logUntil returns a logger that discards all records once the ended flag is set.
func logUntil(log *slog.Logger, ended *atomic.Bool) *slog.Logger {
	return slog.New(gatedHandler{log.Handler(), ended})
}

type gatedHandler struct {
	slog.Handler

	ended *atomic.Bool
}

func (h gatedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return !h.ended.Load() && h.Handler.Enabled(ctx, level)
}

func (h gatedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return gatedHandler{h.Handler.WithAttrs(attrs), h.ended}
}

func (h gatedHandler) WithGroup(name string) slog.Handler {
	return gatedHandler{h.Handler.WithGroup(name), h.ended}
}
