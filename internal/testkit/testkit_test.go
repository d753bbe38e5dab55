package testkit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder captures a failure instead of failing the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestEventuallyFailsOnlyOnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, calls := &recorder{TB: t}, 0
		Eventually(r, "third call", func() bool { calls++; return calls == 3 })
		if r.failure != "" || calls != 3 {
			t.Fatalf("failure %q after %d calls, want none after 3", r.failure, calls)
		}
		Eventually(r, "impossible", func() bool { return false })
		if !strings.Contains(r.failure, "impossible") {
			t.Errorf("failure %q does not name the condition", r.failure)
		}
	})
}

func TestRetryReportsTheCauseNotTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, calls := &recorder{TB: t}, 0
		Retry(r, "ready", time.Second, func(ctx context.Context) error {
			if calls++; calls == 1 {
				return errors.New("no leader")
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !strings.HasSuffix(r.failure, "no leader") {
			t.Errorf("failure %q does not name the cause", r.failure)
		}
	})
}

func TestSeed(t *testing.T) {
	for setting, want := range map[string]uint64{"": 1, "77": 77, "0": 0, "x": 0} {
		t.Setenv("FELIX_SEED", setting)
		r := &recorder{TB: t}
		if got := Seed(r); got != want || (r.failure != "") != (want == 0) {
			t.Errorf("FELIX_SEED=%q: seed %d, failure %q; want %d", setting, got, r.failure, want)
		}
	}
}

func (r *recorder) Errorf(format string, args ...any) { r.Fatalf(format, args...) }

func TestTimeLimitFailsOnlyWhenEnabled(t *testing.T) {
	for _, tt := range []struct {
		setting string
		took    time.Duration
		fails   bool
	}{{"", time.Minute, false}, {"1", time.Second, false}, {"1", time.Minute, true}} {
		t.Setenv("FELIX_SOAK", tt.setting)
		r := &recorder{TB: t}
		if TimeLimit(r, "failover", tt.took, time.Second); (r.failure != "") != tt.fails {
			t.Errorf("%+v: failure %q", tt, r.failure)
		}
	}
}

func TestCases(t *testing.T) {
	for setting, want := range map[string]int{"": 2, "1": 16} {
		t.Setenv("FELIX_SOAK", setting)
		if got := Cases(2, 16); got != want {
			t.Errorf("FELIX_SOAK=%q: %d cases, want %d", setting, got, want)
		}
	}
}
