package broker

import (
	"context"
	"errors"
	"io/fs"
	"testing"
)

func TestStartErrorMarksAFailedShutdown(t *testing.T) {
	for _, shutdown := range []error{nil, fs.ErrClosed} {
		err := startError(context.Canceled, shutdown)
		if got, want := errors.As(err, new(interface{ ShutdownFailed() })), shutdown != nil; got != want {
			t.Errorf("startError after the shutdown result %v: got ShutdownFailed = %t, want %t", shutdown, got, want)
		}
		if !errors.Is(err, context.Canceled) || shutdown != nil && !errors.Is(err, shutdown) {
			t.Errorf("startError: got %v, want it to wrap %v and %v", err, context.Canceled, shutdown)
		}
	}
}
