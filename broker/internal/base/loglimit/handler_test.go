package loglimit

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A storm of one message leaves room for the others, and is counted.
func TestLogLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(newHandler(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
		storm := func() {
			for i := range 100 {
				log.With("client", i).WithGroup("g").Warn("token refused", "n", i)
				log.Debug("detail")
			}
		}
		lines := func(what string) int { return strings.Count(out.String(), what) }
		storm()
		log.Error("something else")
		if n := lines("token refused"); n != maxLinesPerWindow {
			t.Errorf("%d lines of the storm, want %d", n, maxLinesPerWindow)
		}
		if lines("something else") != 1 || lines("detail") != 100 || lines("moreLeftOutUntil") != 1 {
			t.Errorf("the rest:\n%s", out.String())
		}
		out.Reset()
		time.Sleep(windowLength)
		storm()
		if n := lines("token refused"); n != maxLinesPerWindow || lines("leftOutBefore=80") != 1 {
			t.Errorf("%d lines of the next storm:\n%s", n, out.String())
		}
	})
}

// What is remembered is bounded, even if messages are not constants.
func TestLogLimitIsBounded(t *testing.T) {
	l := newHandler(slog.DiscardHandler)
	for i := range 3 * maxMessages {
		l.allow(fmt.Sprint(i))
	}
	if n := len(l.byMessage); n > maxMessages {
		t.Errorf("%d messages are remembered", n)
	}
}
