package sleep

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseEndsWithASignalItsDurationOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause, wake := errors.New("stopped"), make(chan struct{}, 1)
		ctx, cancel := context.WithTimeoutCause(t.Context(), 3*time.Second, cause)
		defer cancel()
		Wake(wake)
		Wake(wake)
		for i, want := range []struct {
			took time.Duration
			err  error
		}{{0, nil}, {2 * time.Second, nil}, {time.Second, cause}} {
			began := time.Now()
			if err := UntilWoken(ctx, 2*time.Second, wake); !errors.Is(err, want.err) || time.Since(began) != want.took {
				t.Errorf("pause %d: got %v after %v, want %v after %v", i, err, time.Since(began), want.err, want.took)
			}
		}
	})
}

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	delays := Doubling(10, 50)
	for i, want := range []time.Duration{10, 20, 40, 50, 50} {
		if got := delays.NextBackOff(); got != want {
			t.Errorf("delay %d: got %v, want %v", i, got, want)
		}
		if got := Jitter(want); got < want/2 || got > want {
			t.Errorf("Jitter(%v): got %v, want between half and all of it", want, got)
		}
	}
}
