package quorum

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// raft does not advance its applied index after a failed install, although the state machine has restored the snapshot.
func TestSnapshotIndexCoversStateAfterFailedInstall(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, minimalTrailingLog)
		leader := c.put("before")
		c.settled()
		follower := c.others(leader)[0]
		awaitApplied(follower, "before")
		c.nw.Isolate(follower.name)
		for i := range 20 {
			c.put(fmt.Sprint("entry ", i), c.others(follower)...)
		}
		compactFully(leader)
		index := leader.group.log.snapshotIndex()
		name := snapName(index, leader.group.State().Term)
		follower.disk.Inject(faultfs.Fault{
			Op: faultfs.OpOpen, Name: func(n string) bool { return strings.Contains(n, name) }, Err: syscall.ENOSPC, Times: -1,
		})
		c.nw.Reset(leader.name, follower.name)
		c.nw.Rejoin(follower.name)
		testkit.Eventually(t, "the restore", func() bool { return follower.group.fsm.applied.Load() == index })

		if err := follower.group.Snapshot(t.Context()); err == nil {
			t.Error("Snapshot succeeded although the state is ahead of the log")
		}
		expectSnapshotCoversState(t, follower)

		follower.disk.Heal()
		c.put("after")
		c.settled()
		testkit.Must(t, follower.group.Snapshot(t.Context()))
		expectSnapshotCoversState(t, follower)
		follower.stop()
		follower.restart()
		c.settled() // the state machine fails the test if it receives an entry twice
	})
}

func expectSnapshotCoversState(t *testing.T, h *host) {
	t.Helper()
	meta, data, _, err := readSnaps(h.disk, h.node.groupDir(1))
	testkit.Must(t, err)
	if meta == nil {
		return
	}
	var m manifest
	testkit.Must(t, json.Unmarshal(data, &m))
	if last := m.Entries[len(m.Entries)-1].Index; last > meta.Index {
		t.Errorf("the snapshot has index %d but contains entry %d", meta.Index, last)
	}
}
