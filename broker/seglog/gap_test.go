package seglog

import (
	"testing"
	"time"
)

func TestResumeOffsetSkipsOffsetsOfEarlierRecoveries(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	first := ResumeOffset(now, 100)
	for name, c := range map[string]struct{ got, atLeast uint64 }{
		"same copy an hour later":    {ResumeOffset(now.Add(time.Hour), 100), first + 3600*gapUnit},
		"newer copy, same second":    {ResumeOffset(now, first+5), first + 5 + MinGap},
		"newer copy, clock is reset": {ResumeOffset(time.Unix(0, 0), first), first + fastShardGap},
	} {
		gap := GapRecord(100, c.got, 0)
		if c.got < c.atLeast || c.got >= 1<<53 || gap.Next() != c.got || gap.Validate() != nil {
			t.Errorf("%s: resumes at %d, want at least %d; the gap ends at %d", name, c.got, c.atLeast, gap.Next())
		}
	}
}
