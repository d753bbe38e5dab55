package background

import (
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestOnlyLastingFailuresAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		log, start := tracker.Attach(slog.New(slog.DiscardHandler)).With("a", 1).WithGroup("b"), time.Now()
		expect := func(after string, want ...Failure) {
			t.Helper()
			if diff := cmp.Diff(want, tracker.Failing()); diff != "" {
				t.Errorf("Failing after %s (-want +got):\n%s", after, diff)
			}
		}
		fail := func(subjects ...string) {
			for _, s := range subjects {
				Report(log, Retention, s, io.EOF)
			}
		}
		fail("x", "y")
		time.Sleep(minDuration)
		expect("one attempt")
		fail("x", "y")
		expect("a minute of failures", Failure{Retention, 2, "x", start, "EOF"})
		Report(log, Retention, "x", nil)
		fail("x")
		expect("a success", Failure{Retention, 1, "y", start, "EOF"})
		time.Sleep(time.Hour)
		expect("an hour without attempts")
		fail("y")
		expect("a late attempt", Failure{Retention, 1, "y", start, "EOF"})
		Forget(log, "y")
		expect("Forget")
	})
}
