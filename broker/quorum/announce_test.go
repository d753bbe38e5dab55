package quorum

import (
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// Followers apply the last entry promptly, although no entry follows it.
func TestFollowersLearnCommitIndexPromptly(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *NodeConfig) { cfg.Timings.Commit = time.Hour })
		for range 5 {
			c.put("lone entry")
			c.settled()
		}
	})
}

func TestOnlySparseCommitsAreUrgent(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		g := &Group{announcer: &announcer{}}
		g.AnnouncePromptly(time.Second)
		for i, step := range []struct {
			after  time.Duration
			commit uint64
			want   bool
		}{{0, 1, true}, {0, 1, true}, {sparseInterval / 2, 2, false}, {sparseInterval, 3, true}, {sparseInterval, 9, false}, {time.Second, 10, false}} {
			time.Sleep(step.after)
			if got := g.announcer.isUrgent(step.commit); got != step.want {
				t.Errorf("isUrgent at step %d: got %t, want %t", i, got, step.want)
			}
		}
	})
}
