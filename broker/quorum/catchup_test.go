package quorum

import (
	"fmt"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// failLogWrites makes every write to the host's write-ahead log fail until its disk is healed.
func failLogWrites(h *host) {
	h.disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: inWAL, Err: syscall.ENOSPC, Times: -1})
}

// compactFully replaces the host's whole log with a snapshot, as a full disk does.
func compactFully(h *host) {
	h.c.t.Helper()
	testkit.Eventually(h.c.t, h.name+" to compact its whole log", func() bool {
		h.node.Pressure([]string{logKey(1)})
		return h.group.log.store.Last() == 0
	})
}

func awaitApplied(h *host, text string) {
	h.c.t.Helper()
	testkit.Eventually(h.c.t, fmt.Sprintf("%s to apply %q", h.name, text), func() bool { return h.machine.texts()[text] > 0 })
}

// The leader repeats a request that the follower could not store. raft alone would move back to compacted entries.
func TestCompactedFollowerCatchesUpAfterFullDisk(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range 20 {
			c.put(fmt.Sprint("entry ", i))
		}
		c.settled()
		follower := c.others(c.leader())[0]
		compactFully(follower)
		follower.disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: inWAL, Err: syscall.ENOSPC, Times: 3})
		c.put("during", c.others(follower)...)
		awaitApplied(follower, "during")
		if stuck := follower.group.State().Stuck; stuck != nil {
			t.Errorf("the follower still reports %v", stuck)
		}
	})
}
