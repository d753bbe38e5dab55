package compaction

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseInterruptsAndExcludesPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Control
		result := make(chan error, 1)
		go func() {
			result <- c.Run(t.Context(), func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				return ctx.Err()
			})
		}()
		time.Sleep(StallAfter)
		if got := c.Status(); !got.Running || !got.Stalled {
			t.Errorf("status of a hanging pass: got %+v, want running and stalled", got)
		}
		c.Pause()
		c.Pause()
		if got, err := c.Status(), <-result; got != (Status{}) || !errors.Is(err, ErrPaused) {
			t.Errorf("pause: got %+v and %v, want no pass and %v", got, err, ErrPaused)
		}
		for _, want := range []error{ErrPaused, nil} {
			c.Resume()
			if err := c.Run(t.Context(), func(context.Context) error { return nil }); !errors.Is(err, want) {
				t.Errorf("run after a resume: got %v, want %v", err, want)
			}
		}
	})
}
