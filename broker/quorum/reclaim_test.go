package quorum

import (
	"fmt"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestReclaimRetainsLaterAndHeldEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *NodeConfig) { cfg.TrailingBytes = 1 << 30 })
		for i := range 10 {
			c.put(fmt.Sprint("entry ", i))
		}
		h := c.leader()
		expectFirst := func(reclaim, want uint64) {
			t.Helper()
			h.node.Reclaim(map[string]uint64{"shard/x/0": 1, logKey(1): reclaim})
			testkit.Eventually(t, "compaction ends", func() bool { return len(h.group.snapshotSem) == 0 })
			if first := h.group.log.store.First(); first != want {
				t.Fatalf("after reclaiming up to %d the log starts at %d, want %d", reclaim, first, want)
			}
		}
		expectFirst(4, 5)
		h.group.log.holdEntries("follower", 7)
		expectFirst(9, 7)
	})
}

// An election in an idle group writes entries that the machine never receives.
func TestPressureReleasesElectionEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.put("before")
		for range 2 {
			c.settled()
			var last uint64
			c.change("a barrier", func(g *Group) error {
				last = g.raft.LastIndex() + 1
				return g.Ready(t.Context())
			})
			for _, h := range c.hosts {
				testkit.Eventually(t, h.name+" releases its entries", func() bool {
					h.node.Pressure([]string{logKey(1)})
					first := h.group.log.store.First()
					return h.group.log.snapshotIndex() >= last && (first == 0 || first > last)
				})
			}
			leader := c.leader()
			leader.stop()
			leader.restart()
		}
		c.put("after")
		c.settled()
	})
}
