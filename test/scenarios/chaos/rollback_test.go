//go:build chaos

package chaos

import (
	"fmt"
	"path"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// snapshotVolume copies a stopped broker's disk. The result restores the copy.
func (n *simNode) snapshotVolume() (rollBack func()) {
	snapshot := n.Disk().Clone(0)
	return func() { n.RestoreVolume(snapshot) }
}

// glob returns the paths below dir that match one pattern for each level.
func (n *simNode) glob(dir string, patterns ...string) (found []string) {
	if len(patterns) == 0 {
		return []string{dir}
	}
	entries, _ := n.Disk().ReadDir(dir) // a file has no entries
	for _, e := range entries {
		if ok, _ := path.Match(patterns[0], e.Name()); ok {
			found = append(found, n.glob(path.Join(dir, e.Name()), patterns[1:]...)...)
		}
	}
	return found
}

// TestVolumeRollback restores older copies of some volumes without telling the brokers.
// Soak runs cover every subset of volumes in every start order.
func TestVolumeRollback(t *testing.T) {
	t.Parallel()
	subsets := [][]int{{1, 2}, {0, 1}, {0, 2}, {0}, {1}, {2}, {0, 1, 2}, {}}
	orders := [][]int{{1, 2, 0}, {0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {2, 0, 1}, {2, 1, 0}}
	for _, subset := range subsets[:testkit.Cases(1, len(subsets))] {
		for _, order := range orders[:testkit.Cases(1, len(orders))] {
			t.Run(fmt.Sprint(subset, order), func(t *testing.T) {
				t.Parallel()
				testkit.Simulate(t, func(t *testing.T) { rollBackVolumes(t, subset, order) })
			})
		}
	}
}

func rollBackVolumes(t *testing.T, subset, order []int) {
	const stream = "orders"
	c := startSimulated(t, 3, testkit.Rand(t))
	first, second, last := simulated(c.Members[order[0]]), simulated(c.Members[order[1]]), simulated(c.Members[order[2]])
	c.Create(stream, "Quorum")
	publishAll(c, c.Dial(first), stream, 0, 100, 10)
	untilConsistent(c, 100)
	var rollBack []func()
	for _, m := range c.Members {
		m.Kill()
	}
	for _, i := range subset {
		rollBack = append(rollBack, simulated(c.Members[i]).snapshotVolume())
	}

	c.StartAll()
	c.Create("newer", "Quorum")
	for _, m := range c.Members { // raises the terms
		leadAllGroups(c, m)
	}
	publishAll(c, c.Dial(first), stream, 100, 400, 10)
	untilConsistent(c, 400)
	for _, m := range c.Members {
		m.Kill()
	}
	for _, restore := range rollBack {
		restore()
	}

	first.Spawn()
	second.Spawn()
	c.UntilReady(first)
	c.UntilReady(second)
	publishAll(c, c.Dial(first), stream, 1000, 1100, 10)
	last.Spawn()
	publishAll(c, c.Dial(first), stream, 1100, 1200, 1)
	c.UntilReady(last)
	c.UntilInSync()

	survivors, forked := 400, false
	if slices.Contains(subset, order[0]) && slices.Contains(subset, order[1]) {
		survivors, forked = 100, !slices.Contains(subset, order[2])
	}
	untilConsistent(c, uint64(survivors+200))
	for _, m := range c.Members {
		leadAllGroups(c, m)
		sub := subscribe(c, c.Dial(m), stream, client.Earliest())
		expect(c, sub, 0, survivors)
		expect(c, sub, 1000, 1200)
		if _, err := c.Admin(m).Stream(t.Context(), chaoskit.AdminName("newer")); (err == nil) != (survivors == 400) {
			t.Errorf("%s: stream created after the snapshot: %v", m.NodeID(), err)
		}
	}
	st, err := c.StatusAt(first)
	if err != nil || forked && len(st.Diverged) != len(st.Groups) || !forked && len(st.Diverged) > 0 {
		t.Fatalf("forked: %v, diverged replicas: %+v, %v", forked, st.Diverged, err)
	}
	if segments := last.glob(simcluster.DataDir, "diverged", "*", "streams", "*", "*", stream, "*", "0", "*.log"); (len(segments) > 0) != forked {
		t.Errorf("forked: %v, quarantined segments: %v", forked, segments)
	}
}

func leadAllGroups(c *chaoskit.Cluster, m chaoskit.Member) {
	c.T.Helper()
	st, err := c.StatusAt(m)
	if err != nil {
		c.T.Fatal(err)
	}
	for _, g := range st.Groups {
		c.Until(m.NodeID()+" is the leader", func() bool { return c.Admin(m).TransferLeader(c.T.Context(), g.Group, m.NodeID(), "") == nil })
	}
}

// untilConsistent waits until all replicas have the given number of records, and fails if they differ.
func untilConsistent(c *chaoskit.Cluster, records uint64) {
	c.T.Helper()
	c.Until(fmt.Sprintf("all replicas have %d records", records), func() bool {
		st, err := c.Status()
		var total uint64
		for _, g := range st.Groups {
			var v admin.Verification
			for more := true; more; more = v.Cursor != "" {
				if v, err = c.AnyAdmin().VerifyGroup(c.T.Context(), g.Group, v.Cursor); err != nil || len(v.Skipped) > 0 {
					return false
				}
				if len(v.Differences) > 0 {
					c.T.Fatalf("group %d: %q", g.Group, v.Differences)
				}
				total += v.Records
			}
		}
		return err == nil && total == records
	})
}
