//go:build chaos

package process

import (
	"fmt"
	"path"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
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
	first, second, last := simulated(c.members[order[0]]), simulated(c.members[order[1]]), simulated(c.members[order[2]])
	c.create(stream, "Quorum")
	c.publishAll(c.dial(first), stream, 0, 100, 10)
	c.untilConsistent(100)
	var rollBack []func()
	for _, m := range c.members {
		m.killMember()
	}
	for _, i := range subset {
		rollBack = append(rollBack, simulated(c.members[i]).snapshotVolume())
	}

	c.startAll()
	c.create("newer", "Quorum")
	for _, m := range c.members { // raises the terms
		c.leadAllGroups(m)
	}
	c.publishAll(c.dial(first), stream, 100, 400, 10)
	c.untilConsistent(400)
	for _, m := range c.members {
		m.killMember()
	}
	for _, restore := range rollBack {
		restore()
	}

	first.startMember()
	second.startMember()
	c.untilReady(first)
	c.untilReady(second)
	c.publishAll(c.dial(first), stream, 1000, 1100, 10)
	last.startMember()
	c.publishAll(c.dial(first), stream, 1100, 1200, 1)
	c.untilReady(last)
	c.untilInSync()

	survivors, forked := 400, false
	if slices.Contains(subset, order[0]) && slices.Contains(subset, order[1]) {
		survivors, forked = 100, !slices.Contains(subset, order[2])
	}
	c.untilConsistent(uint64(survivors + 200))
	for _, m := range c.members {
		c.leadAllGroups(m)
		sub := c.subscribe(c.dial(m), stream, client.Earliest())
		c.expect(sub, 0, survivors)
		c.expect(sub, 1000, 1200)
		if _, err := c.http(m).Stream(t.Context(), nameOf("newer")); (err == nil) != (survivors == 400) {
			t.Errorf("%s: stream created after the snapshot: %v", m.node(), err)
		}
	}
	st, err := c.statusAt(first)
	if err != nil || forked && len(st.Diverged) != len(st.Groups) || !forked && len(st.Diverged) > 0 {
		t.Fatalf("forked: %v, diverged replicas: %+v, %v", forked, st.Diverged, err)
	}
	if segments := last.glob(simcluster.DataDir, "diverged", "*", "streams", "*", "*", stream, "*", "0", "*.log"); (len(segments) > 0) != forked {
		t.Errorf("forked: %v, quarantined segments: %v", forked, segments)
	}
}

func (c *cluster) leadAllGroups(m member) {
	c.t.Helper()
	st, err := c.statusAt(m)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, g := range st.Groups {
		c.until(m.node()+" is the leader", func() bool { return c.http(m).TransferLeader(c.t.Context(), g.Group, m.node(), "") == nil })
	}
}

// untilConsistent waits until all replicas have the given number of records, and fails if they differ.
func (c *cluster) untilConsistent(records uint64) {
	c.t.Helper()
	c.until(fmt.Sprintf("all replicas have %d records", records), func() bool {
		st, err := c.status()
		var total uint64
		for _, g := range st.Groups {
			var v admin.Verification
			for more := true; more; more = v.Cursor != "" {
				if v, err = c.anyHTTP().VerifyGroup(c.t.Context(), g.Group, v.Cursor); err != nil || len(v.Skipped) > 0 {
					return false
				}
				if len(v.Differences) > 0 {
					c.t.Fatalf("group %d: %q", g.Group, v.Differences)
				}
				total += v.Records
			}
		}
		return err == nil && total == records
	})
}
