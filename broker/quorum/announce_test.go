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
