package quorum

import (
	"errors"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestOpenFinishesFailedRemoval(t *testing.T) {
	t.Parallel()
	for _, op := range []faultfs.Op{faultfs.OpWrite, faultfs.OpSyncDir, faultfs.OpRemove} {
		t.Run(op.String(), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 1, nil)
				h := c.put("before")
				if err := h.group.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
				h.disk.Inject(faultfs.Fault{Op: op, Times: -1, Err: syscall.ENOSPC})
				if h.node.Remove(1) == nil {
					t.Fatal("the fault did not interrupt the removal")
				}
				_, err := h.node.Open(t.Context(), 1, GroupConfig{Machine: h.machine})
				if _, corrupt := errors.AsType[*DamagedError](err); err == nil || corrupt {
					t.Fatalf("open during the fault: got %v, want a retryable error", err)
				}
				h.disk.Heal()
				h.join(nil)
				if last := h.group.log.store.Last(); last != 0 {
					t.Errorf("the new replica has entries up to %d", last)
				}
				if list, err := h.disk.ReadDir("/data/quorum"); err != nil || len(list) != 1 {
					t.Errorf("got directories %v, %v; want only the new replica", list, err)
				}
			})
		})
	}
}
