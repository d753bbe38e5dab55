package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/keytable"
	"felix.dev/felix/internal/testkit/simcluster"
)

// fillCompacted enables compression and compaction, and writes the keys 0 to 31.
func (f *moveFixture) fillCompacted() *keytable.Table {
	table := keytable.New(f.t, brokertest.Named("s"))
	spec := table.Spec("Durable", time.Second)
	_, err := f.owner().Admin().UpdateStream(f.t.Context(), table.Name, admin.StreamChange{StorageCompression: &spec.StorageCompression, Compaction: &spec.Compaction})
	testkit.Must(f.t, err)
	time.Sleep(time.Second) // every broker applies the settings
	for i := range 32 {
		table.Write(f.client, 16<<10, fmt.Sprint(i))
	}
	return table
}

// purge deletes a key and waits until its tombstone is gone.
func (f *moveFixture) purge(table *keytable.Table, key string) {
	table.Write(f.owner().Client(), 1000, "-"+key, "after "+key)
	table.AwaitCompacted(f.owner().Admin(), 0)
}

func TestResumedMoveRevivesNoKey(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		table := f.fillCompacted()
		failCalls(f.owner(), "shard.verify", "shard.page") // the destination retains its partial copy
		m := f.begin()
		f.await("the copy has a sealed segment", func() bool { return f.progress(m.to).Copied > 200<<10 })
		m.to.Stop()
		f.cancel(m)
		f.purge(table, "0")
		m.to.Start()
		if !f.has(m.to, "/00000000000000000000.log") {
			t.Fatal("the partial copy is gone")
		}
		f.beginTo(m.to)
		f.settle()
		if got := table.Verify(m.to.Admin()).PlainValues; got != 0 || f.owner() != m.to {
			t.Errorf("after the move: got %d plain values on %s, want 0 on %s", got, f.owner().Name, m.to.Name)
		}
		f.purge(table, "1")
	})
}

func TestOldCopyIsDeletedAfterItsLastRecordWasCompacted(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(_ *testing.T, f *moveFixture) {
		table := f.fillCompacted()
		m := f.moveAndStopFormerOwner(func(testMove) {})
		f.purge(table, "31")
		m.to.Stop() // the restart restores the handler of shard.verify
		m.to.Launch()
		m.from.Start()
		f.AwaitInSync()
		f.settle()
		table.Verify(m.to.Admin())
	})
}

func TestOldCopyIsKeptIfCompactionHidesARollback(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(_ *testing.T, f *moveFixture) {
		table := f.fillCompacted()
		var snapshot *faultfs.FS
		m := f.moveAndStopFormerOwner(func(m testMove) { snapshot = m.to.Disk().Clone(1) })
		m.to.Stop()
		f.restoreShard(m.to, snapshot)
		m.to.Launch()
		m.from.Start()
		f.await("the owner serves", func() bool { return m.to.Broker() != nil && f.shard(m.to) != nil })
		m.from.Stop()
		for range 3 { // reuses the lost offsets and state revisions
			table.Write(m.to.Client(), 100, slices.Repeat([]string{"busy"}, 20)...)
			f.await("compaction", func() bool { return f.shard(m.to).Segments.CompactionMarks().Swept >= table.Last })
		}
		f.expectKept(m.from)
	})
}

func TestMoveRetainsProducersOfCompactedBatches(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		p := fieldtest.Producer{Stream: "s"}
		p.Extend(t, f.client)
		table := f.fillCompacted()
		f.await("compaction", func() bool { return f.shard(f.owner()).Segments.CompactionMarks().Purged >= table.Last })
		m := f.begin()
		f.settle()
		if got, err := p.Send(m.to.Client(), 1, 0, 2); err != nil || !slices.Equal(got, p.Offsets) {
			t.Errorf("repeated batches: got offsets %v and %v, want %v", got, err, p.Offsets)
		}
	})
}

func TestSourceOfACopyRetainsTombstones(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		stop := repeat(time.Second, f.shard(f.owner()).Cleaning().NoteCopy)
		table := f.fillCompacted()
		table.Write(f.client, 1000, "-0", "last")
		time.Sleep(30 * time.Second)
		stop()
		if got := table.Verify(f.owner().Admin()); got.Tombstones != 1 || got.Removals != 1 {
			t.Errorf("log during a copy: got %d tombstones and %d removals, want 1 and 1", got.Tombstones, got.Removals)
		}
		table.AwaitCompacted(f.owner().Admin(), 0)
	})
}

func TestReplicaAbsentBeyondTheTombstoneLifetime(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, func(cfg *broker.Config) {
			cfg.Cluster.Groups, cfg.Tuning.SnapshotEntries, cfg.Tuning.TrailingBytes = 1, 8, 1
		})
		first, absent, table := c.Members()[0], c.Members()[2], keytable.New(t, brokertest.Named("s"))
		brokertest.CreateStream(t, first, table.Spec("Quorum", time.Second))
		table.Write(first.Client(), 1000, "deleted", "kept")
		c.AwaitInSync()
		absent.Stop()
		table.Write(first.Client(), 1000, slices.Concat([]string{"-deleted"}, slices.Repeat([]string{"busy"}, 30), []string{"last"})...)
		table.AwaitCompacted(first.Admin(), 0)
		absent.Start()
		c.AwaitInSync()
		group := parts.Of(first.Broker()).Cluster.State().List()[0].Places[0].Group
		testkit.Must(t, first.Admin().TransferLeader(t.Context(), group, absent.Name, ""))
		time.Sleep(time.Second)
		if got := table.Verify(absent.Admin()).PlainValues; got != 0 {
			t.Errorf("fetched log: got %d plain values, want 0", got)
		}
	})
}

func TestCompactedShardMovesBackAfterChainedMoves(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		table := f.fillCompacted()
		m := f.moveAndStopFormerOwner(func(testMove) {})
		f.purge(table, "31")
		third := f.Members()[slices.IndexFunc(f.Members(), func(n *simcluster.Node) bool { return n != m.from && n != m.to })]
		time.Sleep(10 * time.Second) // the stopped broker may have led the metadata group
		f.beginTo(third)
		f.await("the third owner serves", func() bool { return f.shard(third) != nil })
		m.from.Start()
		f.AwaitInSync()
		f.beginTo(m.from)
		f.settle()
		if f.owner() != m.from {
			t.Errorf("owner after the move back: got %s, want %s", f.owner().Name, m.from.Name)
		}
		table.Verify(m.from.Admin())
	})
}

func TestShardMovesBackIfCompactionFollowsTheMove(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		keytable.New(t, brokertest.Named("s")).Write(f.client, 32<<10, "0", "1", "2")
		m := f.moveAndStopFormerOwner(func(testMove) {})
		time.Sleep(10 * time.Second) // the stopped broker may have led the metadata group
		table := f.fillCompacted()
		f.purge(table, "2")
		m.to.Stop() // the restart restores the handler of shard.verify
		m.to.Launch()
		m.from.Start()
		f.AwaitInSync()
		f.beginTo(m.from)
		if f.settle(); f.owner() != m.from {
			t.Errorf("owner after the move back: got %s, want %s", f.owner().Name, m.from.Name)
		}
		table.Verify(m.from.Admin())
	})
}

func TestMoveRetainsTheNewestTimeOfAnEmptiedLog(t *testing.T) {
	simulateMove(t, admin.Retention{MaxAge: admin.Duration(time.Second)}, func(t *testing.T, f *moveFixture) {
		keytable.New(t, brokertest.Named("s")).Write(f.client, 1, "expires")
		old := f.shard(f.owner())
		want := old.Segments.Stats().NewestMicros
		f.await("the record expires", func() bool { return old.Oldest() == old.Mark() })
		m := f.begin()
		f.settle()
		if got := f.shard(m.to).Segments.Stats().NewestMicros; got != want {
			t.Errorf("newest time after the move: got %d, want %d", got, want)
		}
	})
}

func TestCleanerPausesDuringAMove(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		moves := newMoveFixture(t, admin.Retention{})
		f := brokertest.CleanerFixture{Cluster: moves.Cluster, T: t}
		f.Publish(strings.Repeat("a"+strings.Repeat("1", moveRate/2)+" ", 16) + "a2 b1")
		source := f.Leader()
		moves.begin()
		f.Configure(brokertest.EagerCompaction())
		brokertest.AwaitCleaner(t, source, "the cleaner pauses", func(s compaction.Status) bool { return strings.Contains(s.Paused, "moving") && s.Passes == 0 })
		moves.settle()
		f.WantAfter(10*time.Second, "a2 b1")
	})
}
