package background

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestOnlyLastingFailuresAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		start := time.Now()
		expect := func(after string, want ...Failure) {
			t.Helper()
			if diff := cmp.Diff(want, tracker.Failing()); diff != "" {
				t.Errorf("Failing after %s (-want +got):\n%s", after, diff)
			}
		}
		fail := func(subjects ...string) {
			for _, s := range subjects {
				tracker.Report(Retention, s, io.EOF)
			}
		}
		fail("x", "y")
		time.Sleep(minDuration)
		expect("one attempt")
		fail("x", "y")
		expect("a minute of failures", Failure{Retention, 2, "x", start, "EOF"})
		tracker.Report(Retention, "x", nil)
		fail("x")
		expect("a success", Failure{Retention, 1, "y", start, "EOF"})
		time.Sleep(time.Hour)
		expect("an hour without attempts")
		fail("y")
		expect("a late attempt", Failure{Retention, 1, "y", start, "EOF"})
		tracker.Forget("y")
		expect("Forget")
	})
}
