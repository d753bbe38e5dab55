package quorum

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// isolatedLeader returns a former leader with uncommitted entries, and the servers that it cannot reach.
func isolatedLeader(t *testing.T, entries int) (*cluster, *host, []*host) {
	t.Helper()
	c := newCluster(t, 3, minimalTrailingLog)
	old := c.put("before")
	c.settled()
	rest := c.others(old)
	c.nw.Isolate(old.name)
	var last *Proposal
	for range entries {
		last = old.group.Propose([]byte("lost"))
	}
	if _, err := last.Wait(t.Context()); err == nil {
		t.Fatal("a proposal without a majority was applied")
	}
	return c, old, rest
}

// installOverConflict returns a former leader that has stored a snapshot but cannot write to its log. The log has
// uncommitted entries before and after the snapshot's index.
func installOverConflict(t *testing.T) (*cluster, *host) {
	t.Helper()
	c, old, rest := isolatedLeader(t, 60)
	c.put("kept", rest...)
	c.settled(rest...)
	for _, h := range rest {
		compactFully(h)
	}
	failLogWrites(old)
	c.nw.Rejoin(old.name)
	testkit.Eventually(t, "the snapshot to be stored", func() bool { return old.group.log.snapshotIndex() > 0 })
	return c, old
}

func crashAndReplaceDisk(h *host) {
	image := h.disk.CrashImage(faultfs.Drop, 1)
	h.disk.Heal()
	h.kill()
	h.disk = image
}

func expectCatchUp(c *cluster, h *host) {
	c.t.Helper()
	c.put("after", c.others(h)...)
	awaitApplied(h, "after")
	c.settled()
	if texts := h.machine.texts(); texts["kept"] == 0 || texts["lost"] != 0 {
		c.t.Errorf("%s has applied %v", h.name, texts)
	}
}

func expectLogEndsAtSnapshot(t *testing.T, g *Group) {
	t.Helper()
	if last, snapshot := g.State().Last, g.log.snapshotIndex(); last != snapshot {
		t.Errorf("the log ends at %d, want the snapshot's index %d", last, snapshot)
	}
}

func TestCatchesUpAfterCrashBeforeLogIsEmptied(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old := installOverConflict(t)
		crashAndReplaceDisk(old)
		old.restart()
		expectLogEndsAtSnapshot(t, old.group)
		expectCatchUp(c, old)
	})
}

func TestOpensOnFullDiskBeforeLogIsEmptied(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old := installOverConflict(t)
		crashAndReplaceDisk(old)
		old.start()
		failLogWrites(old)
		old.join(nil)
		expectLogEndsAtSnapshot(t, old.group)
		old.disk.Heal()
		testkit.Eventually(t, "the idle replica to free the entries", func() bool { return old.group.log.store.First() != 1 })
		expectCatchUp(c, old)
	})
}

func TestCatchesUpAfterEmptyingLogFails(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old := installOverConflict(t)
		if !old.group.log.hasDeleted() {
			t.Error("the replica could be elected with entries that the snapshot has replaced")
		}
		old.disk.Heal()
		expectCatchUp(c, old)
	})
}

func TestForcedRecoveryIgnoresEntriesReplacedBySnapshot(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old := installOverConflict(t)
		crashAndReplaceDisk(old)
		for _, h := range c.others(old) {
			h.kill()
		}
		old.start()
		old.machine = c.machines.machine(old.self())
		var err error
		old.group, err = old.node.Open(t.Context(), 1, GroupConfig{Machine: old.machine, ForceSoleVoter: true})
		testkit.Must(t, err)
		c.put("after", old)
		if texts := old.machine.texts(); texts["kept"] == 0 || texts["lost"] != 0 {
			t.Errorf("the survivor has applied %v", texts)
		}
	})
}

func TestLogKeepsOnlyEntriesThatContinueSnapshot(t *testing.T) {
	for _, tt := range []struct {
		index, term uint64 // of the snapshot; the log has entries 3 to 5 of term 2
		kept        bool
	}{
		{2, 1, true},
		{2, 2, true},
		{2, 3, false},
		{3, 2, true},
		{4, 1, false},
		{4, 3, false},
		{5, 2, true},
		{5, 3, false},
		{6, 2, false},
		{9, 3, false},
	} {
		for _, reopen := range []bool{false, true} {
			t.Run(fmt.Sprintf("snapshot %d of term %d, reopen %v", tt.index, tt.term, reopen), func(t *testing.T) {
				s, _ := testLog(t, 2)
				testkit.Must(t, store(t, s, 2, 3, 5))
				s.recordSnapshot(tt.index, tt.term)
				if reopen {
					var err error
					s, err = openLog(s.g, s.store, tt.index, tt.term)
					testkit.Must(t, err)
				}
				for i := uint64(3); i <= 5; i++ {
					if got := terms(t, s)[i] == 2; got != tt.kept {
						t.Errorf("entry %d is visible: %v, want %v", i, got, tt.kept)
					}
				}
				if tt.kept {
					return
				}
				if !s.compactionOverdue(time.Now()) {
					t.Error("no compaction is due")
				}
				// Removing only the entries up to the snapshot would hide the conflict from the next open.
				testkit.Must(t, s.compact(tt.index))
				if last := s.store.Last(); last != 0 || s.compactionOverdue(time.Now()) {
					t.Errorf("after compaction the store ends at %d, due again: %v", last, s.compactionOverdue(time.Now()))
				}
			})
		}
	}
}

// A replica can repeat its own snapshot while raft replaces conflicting entries. Invalidating the log at that moment would
// later purge the replacements.
func TestRepeatedSnapshotDoesNotInvalidateLog(t *testing.T) {
	s, _ := testLog(t, 2)
	testkit.Must(t, store(t, s, 2, 3, 5))
	s.markDeleted(3)
	s.recordSnapshot(2, 1)
	if s.isObsolete() {
		t.Error("the log was invalidated")
	}
}
