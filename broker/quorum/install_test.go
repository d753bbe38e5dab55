package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// minimalTrailingLog makes compaction retain almost no entries before a snapshot.
func minimalTrailingLog(cfg *NodeConfig) { cfg.TrailingBytes = 1 }

// A follower with conflicting entries that its leader has compacted past installs one snapshot and continues.
func TestConflictingEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, minimalTrailingLog) // each leader may install once
		old := c.put("before")
		c.settled()
		rest := c.others(old)
		c.nw.Partition([]string{old.name}, []string{rest[0].name, rest[1].name})
		var lost []*Proposal
		for i := range 50 {
			lost = append(lost, old.group.Propose([]byte(fmt.Sprint("lost ", i))))
		}
		for i := range 100 {
			c.put(fmt.Sprint("kept ", i), rest...)
		}
		for _, h := range rest {
			if err := h.group.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		for _, p := range lost {
			if _, err := p.Wait(t.Context()); err == nil {
				t.Error("a proposal without a majority was applied")
			}
		}
		c.nw.HealAll()
		c.put("after")
		c.settled()
		if _, restores, _ := old.machine.count(); restores < 1 || restores > 2 {
			t.Errorf("it was installed %d times", restores)
		}
		for text := range old.machine.texts() {
			if len(text) > 4 && text[:4] == "lost" {
				t.Errorf("%q is there", text)
			}
		}
	})
}

// raft prefers its cached last entry to a snapshot that ends at the same index, even if their terms differ.
func TestSnapshotEndsAtLastConflictingEntry(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old, rest := isolatedLeader(t, 20)
		for c.leader(rest...).group.State().Last < old.group.State().Last {
			c.put("kept", rest...)
		}
		c.settled(rest...)
		for _, h := range rest {
			testkit.Must(t, h.group.Snapshot(t.Context()))
		}
		// This leader keeps resending its first entry, which would replace the conflicting ones before the snapshot does.
		leader := c.leader(rest...)
		leader.stop()
		leader.restart()
		c.put("after", rest...)
		c.nw.Rejoin(old.name)
		c.settled()
		if texts := old.machine.texts(); texts["after"] == 0 || texts["lost"] != 0 {
			t.Errorf("the old leader has applied %v", texts)
		}
	})
}

// During a long restore, the leader continues its heartbeats, does not restart the install after a broken
// connection, and retains the entries after the snapshot.
func TestSlowRestore(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, minimalTrailingLog)
		leader := c.put("before")
		c.settled()
		away := c.others(leader)[0]
		near := c.others(leader, away)[0]
		away.stop()
		for i := range 40 {
			c.put(fmt.Sprint("entry ", i), leader, near)
		}
		for _, h := range []*host{leader, near} {
			if err := h.group.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		term := leader.group.State().Term

		var fetching atomic.Bool
		goOn := make(chan struct{})
		away.start()
		away.machine = c.machines.machine(away.self())
		away.machine.onFetch = func(int) error {
			fetching.Store(true)
			<-goOn
			return nil
		}
		var err error
		if away.group, err = away.node.Open(t.Context(), 1, GroupConfig{Machine: away.machine}); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "it to fetch", fetching.Load)
		for i := range 3 {
			c.nw.Reset(leader.name, away.name)
			c.put(fmt.Sprint("meanwhile ", i), leader, near)
			if err := leader.group.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			reset := time.Now()
			time.Sleep(time.Second) // prolongs the restore
			testkit.TimeLimit(t, "the next heartbeat", time.Since(away.group.State().LastContact), 6*time.Second)
			testkit.Eventually(t, "a heartbeat during the restore", func() bool { return away.group.State().LastContact.After(reset) })
			if s := away.group.State(); !s.LeaderKnown || !s.Restoring || s.Stuck != nil {
				t.Errorf("while it fetches: %+v", s)
			}
		}
		close(goOn)
		c.settled()
		if s := leader.group.State(); !s.Leading || s.Term != term {
			t.Errorf("the leader was %+v", s)
		}
		entries, restores, fetched := away.machine.count()
		if restores > 2 || fetched > entries {
			t.Errorf("%d installs, which fetched %d entries of %d", restores, fetched, entries)
		}
	})
}

// A follower that crashes during an install resumes from its previous snapshot and installs again.
func TestInstallInterrupted(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, minimalTrailingLog)
		leader := c.put("before")
		c.settled()
		away := c.others(leader)[0]
		away.stop()
		for i := range 20 {
			c.put(fmt.Sprint("entry ", i), c.others(away)...)
		}
		for _, h := range c.others(away) {
			if err := h.group.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		away.start()
		away.machine = c.machines.machine(away.self())
		halfway := make(chan struct{})
		closed := away.machine.closed
		away.machine.onFetch = func(i int) error {
			if i == 10 {
				close(halfway)
				<-closed
			}
			return nil
		}
		var err error
		if away.group, err = away.node.Open(t.Context(), 1, GroupConfig{Machine: away.machine}); err != nil {
			t.Fatal(err)
		}
		<-halfway
		away.stop()
		if m, _, _, err := readSnaps(away.disk, "/data/quorum/g1"); m != nil || err != nil {
			t.Errorf("a snapshot that was not restored is kept: %+v, %v", m, err)
		}
		away.restart()
		c.put("after")
		c.settled()
	})
}

// A follower that is far behind receives its entries in several requests.
func TestFarBehindInLargeEntries(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *NodeConfig) { cfg.TrailingBytes, cfg.SnapshotBytes = 64<<20, 64<<20 })
		leader := c.put("before")
		away := c.others(leader)[0]
		away.stop()
		for i := range 12 {
			c.put(fmt.Sprintf("%d%s", i, make([]byte, 900<<10)), c.others(away)...)
		}
		away.restart()
		c.settled()
		if _, restores, _ := away.machine.count(); restores != 0 {
			t.Errorf("installed %d times, although the entries were there", restores)
		}
	})
}

func TestSnapshotWaitsForOneInProgress(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.put("entry")
		g := c.leader().group
		testkit.Eventually(t, "no snapshot is in progress", g.tryBeginSnapshot)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := g.Snapshot(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Snapshot returned %v, want it to wait until its deadline", err)
		}
		g.endSnapshot()
		testkit.Must(t, g.Snapshot(t.Context()))
		if g.log.snapshotIndex() == 0 {
			t.Error("no snapshot was taken")
		}
	})
}

// After a restart, only the entries after the snapshot are applied again.
func TestRestartFromSnapshot(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range 10 {
			c.put(fmt.Sprint("entry ", i))
		}
		c.settled()
		for _, h := range c.hosts {
			if err := h.group.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := h.group.Snapshot(t.Context()); err != nil { // nothing new
				t.Fatal(err)
			}
		}
		for i := range 10 {
			c.put(fmt.Sprint("later ", i))
		}
		c.settled()
		want := c.hosts[0].machine.state()
		for _, h := range c.hosts {
			h.stop()
		}
		for _, h := range c.hosts { // all restart with new addresses
			h.restart()
		}
		c.leader()
		c.settled()
		if got := c.hosts[0].machine.state(); got != want {
			t.Errorf("state after restart: %s, was %s", got, want)
		}
	})
}

// Snapshots are taken automatically, and the log is compacted after them.
func TestLogIsBounded(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *NodeConfig) { cfg.SnapshotEntries, cfg.TrailingBytes = 50, 1 })
		for i := range 200 {
			c.put(fmt.Sprint("entry ", i))
		}
		testkit.Eventually(t, "entries to go", func() bool {
			for _, h := range c.hosts {
				if entries, err := h.log.Entries(logKey(1)); err != nil || entries.Last()-entries.First() > 100 {
					return false
				}
			}
			return true
		})
		c.settled()
	})
}
