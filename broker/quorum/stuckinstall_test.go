package quorum

import (
	"testing"

	"felix.dev/felix/internal/testkit"
)

// An idle group stores no entry after the snapshot, so no later write clears the error.
func TestSnapshotInstallClearsLogWriteError(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, minimalTrailingLog)
		leader := c.put("before")
		c.settled()
		follower := c.others(leader)[0]
		rest := c.others(follower)
		failLogWrites(follower)
		c.put("missed", rest...)
		testkit.Eventually(t, "the follower to report its disk", func() bool { return follower.group.State().Stuck != nil })
		c.settled(rest...)
		for _, h := range rest {
			compactFully(h)
		}
		awaitApplied(follower, "missed")
		follower.disk.Heal()
		testkit.Eventually(t, "the follower to stop reporting its disk", func() bool { return follower.group.State().Stuck == nil })
	})
}
