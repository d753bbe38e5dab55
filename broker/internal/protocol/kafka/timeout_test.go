package kafka

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSharedTimeoutIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sharedTimeout
		for _, step := range []struct{ pause, timeout, want int }{{0, 8, 8}, {1, 8, 7}, {1, 8, 8}, {0, 2, 2}, {0, 8, 8}, {60, 8, 8}} {
			time.Sleep(time.Duration(step.pause) * time.Second)
			ctx := s.get(t.Context(), time.Duration(step.timeout)*time.Second)
			if deadline, _ := ctx.Deadline(); ctx.Err() != nil || time.Until(deadline) != time.Duration(step.want)*time.Second {
				t.Errorf("%+v: %v left, error %v", step, time.Until(deadline), ctx.Err())
			}
		}
	})
}

func TestSharedDeadlineIsNeverEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			d     sharedDeadline
			at    time.Time
			calls int
		)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			err := d.renew(time.Minute, func(deadline time.Time) error { at, calls = deadline, calls+1; return nil })
			if left := time.Until(at); err != nil || left < time.Minute || left > time.Minute+deadlineSlack {
				t.Fatalf("%v left, error %v", left, err)
			}
		}
		if calls != 10 {
			t.Errorf("the deadline was set %d times in 10 s", calls)
		}
	})
}
