package transfer

import (
	"testing"
	"time"
)

func TestCopyIsStuckOnlyIfItsBacklogDoesNotShrink(t *testing.T) {
	for name, c := range map[string]struct {
		backlog   func(second int) int
		throttled bool
		stuckAt   int // 0 if never
	}{
		"growing":             {backlog: func(s int) int { return 1000 + s }, stuckAt: 60},
		"capped by retention": {backlog: func(int) int { return 1000 }, stuckAt: 60},
		"shrinking unevenly":  {backlog: func(s int) int { return 1000 - s + s%7*5 }},
		"growing later":       {backlog: func(s int) int { return max(1000-s, 880+s) }, stuckAt: 120},
		"throttled":           {backlog: func(s int) int { return 1000 + s }, throttled: true},
	} {
		var trend backlogTrend
		var throttledAt time.Time
		stuckAt := 0
		for s := 0; s < 300 && stuckAt == 0; s++ {
			now := time.Unix(int64(s), 0)
			if c.throttled && s%10 == 0 {
				throttledAt = now
			}
			if trend.stuck(now, throttledAt, uint64(c.backlog(s))) {
				stuckAt = s
			}
		}
		if stuckAt != c.stuckAt {
			t.Errorf("%s: stuck after %d s, want %d", name, stuckAt, c.stuckAt)
		}
	}
}
