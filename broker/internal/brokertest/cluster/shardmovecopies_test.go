package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (f *moveFixture) dir() string { return datadir.ShardDir(simcluster.DataDir, f.entry, 0) }

// moveAndStopFormerOwner finishes a move, and stops the former owner before it can delete its copy.
func (f *moveFixture) moveAndStopFormerOwner(whileCopying func(testMove)) testMove {
	f.t.Helper()
	failCalls(f.other(), "shard.verify", "shard.page")
	m := f.begin()
	f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
	whileCopying(m)
	f.await("the new owner serves", func() bool { return f.shard(m.to) != nil })
	m.from.Stop()
	return m
}

// expectKept starts a former owner and checks that it keeps its copy.
func (f *moveFixture) expectKept(n *simcluster.Node) {
	f.t.Helper()
	n.Start()
	time.Sleep(8 * time.Second)
	if !f.has(n, "/00000000000000000000.log") {
		f.t.Fatal("the only intact copy was deleted")
	}
}

// corruptSegment changes a byte of a record in the first segment of a stopped broker.
func (f *moveFixture) corruptSegment(n *simcluster.Node) {
	f.t.Helper()
	name := slices.Min(brokertest.Glob(n, datadir.StreamsDir, "*/*/s/*/0/*.log"))
	data, err := vfs.ReadFile(n.Disk(), name)
	testkit.Must(f.t, err)
	data[20<<10] ^= 1
	testkit.Must(f.t, vfs.WriteFileAtomic(n.Disk(), name, data, 0o600))
}

// Opening a log does not read its old segments, so only the verification finds this corruption.
func TestOldCopyIsKeptIfTheOwnersLogIsCorrupt(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(256 << 10)
		m := f.moveAndStopFormerOwner(func(testMove) {})
		m.to.Stop()
		f.corruptSegment(m.to)
		m.to.Launch()
		f.expectKept(m.from)
		if unconfirmed, retained := parts.Of(m.from.Broker()).Transfers.OldCopies(); unconfirmed != 0 || retained != 1 {
			t.Errorf("%d unconfirmed and %d retained copies", unconfirmed, retained)
		}
	})
}

// At this rate, the verification of the old copy takes longer than the owner keeps an idle connection open.
func TestShardMovesBackDuringASlowVerification(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(9 << 20)
		m := f.begin()
		time.Sleep(30 * time.Second)
		f.await("the new owner serves", func() bool { return f.shard(m.to) != nil })
		time.Sleep(time.Second)
		reportedCopies := func() (n int) {
			for _, b := range brokertest.SteeredStatus(t, m.to).Brokers {
				n += b.Facts.UnconfirmedCopies
			}
			return n
		}
		if n := reportedCopies(); n != 1 {
			t.Errorf("%d unconfirmed copies are reported", n)
		}
		m.from.Stop()
		m.from.Config.Cluster.MoveBytesPerSecond = 64 << 10
		m.from.Start()
		f.beginTo(m.from)
		time.Sleep(3 * time.Minute)
		if f.shard(m.from) == nil {
			t.Fatalf("the shard has not moved back: %v", f.progress(m.from).Err)
		}
		f.settle()
		if n := reportedCopies(); n != 0 {
			t.Errorf("%d unconfirmed copies remain", n)
		}
		f.verify(0)
	})
}

// The owner's volume is restored from a snapshot taken during the copy. New records then reuse the lost offsets.
func TestOldCopyIsKeptIfTheOwnerLostRecords(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, marker := range []string{"current", "earlier release", "missing"} {
		t.Run(marker, func(t *testing.T) {
			simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
				f.fill(256 << 10)
				var snapshot *faultfs.FS
				m := f.moveAndStopFormerOwner(func(m testMove) { snapshot = m.to.Disk().Clone(1) })
				switch name := f.dir() + "/HANDED"; marker {
				case "earlier release":
					testkit.Must(t, vfs.WriteFileAtomic(m.from.Disk(), name, fmt.Appendf(nil, `{"epoch":%d,"to":%q}`, m.Epoch, m.To), 0o600))
				case "missing":
					testkit.Must(t, m.from.Disk().Remove(name))
				}
				m.to.Stop()
				f.restoreShard(m.to, snapshot)
				m.to.Launch()
				f.expectKept(m.from)

				clear(f.records)
				f.fill(512 << 10)
				m.from.Stop()
				f.expectKept(m.from)
				if marker != "current" {
					return
				}
				back := f.beginTo(m.from)
				f.await("the move back is refused", func() bool {
					err := f.progress(back.to).Err
					return err != nil && strings.Contains(err.Error(), "different record")
				})
			})
		})
	}
}

func TestMoveBackFromEarlierReleaseKeepsTheOnlyIntactCopy(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(256 << 10)
		m := f.moveAndRollBackOwner()
		f.expectKept(m.from)
		failCalls(m.to, "shard.verify")
		back := f.beginTo(m.from)
		expectRefusal := func(cause string) {
			f.await("the move back is refused: "+cause, func() bool {
				err := f.progress(back.to).Err
				return err != nil && strings.Contains(err.Error(), "only intact one") && strings.Contains(err.Error(), cause)
			})
		}
		expectRefusal("its log ends at")
		clear(f.records)
		f.fill(512 << 10)
		expectRefusal("different record")
	})
}

// At this rate, fetching the owner's log would take more than a minute.
func TestMoveBackFromEarlierReleaseComparesTheLastRecordFirst(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(5 << 20)
		m := f.moveAndRollBackOwner()
		m.from.Config.Cluster.MoveBytesPerSecond = 64 << 10
		f.expectKept(m.from)
		failCalls(m.to, "shard.verify")
		clear(f.records)
		f.fill(6 << 20)
		back := f.beginTo(m.from)
		time.Sleep(5 * time.Second)
		if err := f.progress(back.to).Err; err == nil || !strings.Contains(err.Error(), "different record") {
			t.Errorf("the move back is not refused: %v", err)
		}
	})
}

// moveAndRollBackOwner is like moveAndStopFormerOwner, and then restarts the owner with an earlier copy of the shard.
func (f *moveFixture) moveAndRollBackOwner() testMove {
	var snapshot *faultfs.FS
	m := f.moveAndStopFormerOwner(func(m testMove) { snapshot = m.to.Disk().Clone(1) })
	m.to.Stop()
	f.restoreShard(m.to, snapshot)
	m.to.Launch()
	return m
}

// restoreShard replaces the shard's files and the inventory of a stopped broker with those of a snapshot.
func (f *moveFixture) restoreShard(n *simcluster.Node, snapshot *faultfs.FS) {
	f.t.Helper()
	testkit.Must(f.t, datadir.RemoveShard(n.Disk(), n.Disk(), f.dir()))
	testkit.Must(f.t, n.Disk().MkdirAll(f.dir(), 0o700))
	files, err := snapshot.ReadDir(f.dir())
	testkit.Must(f.t, err)
	for _, file := range files {
		name := f.dir() + "/" + file.Name()
		data, err := vfs.ReadFile(snapshot, name)
		testkit.Must(f.t, err)
		testkit.Must(f.t, vfs.WriteFileAtomic(n.Disk(), name, data, 0o600))
	}
}

func TestOldCopyIsKeptWhileTheOwnerLacksMemory(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(64 << 10)
		for _, n := range f.Members() {
			n.Stop()
			n.Config.Cluster.MoveBytesPerSecond = 64 << 20
			n.Start()
		}
		f.settle()
		for i := range 13 * brokertest.KeysPerMiB {
			f.commit(fmt.Sprint("key", i), 63<<10)
		}
		m := f.moveAndStopFormerOwner(func(testMove) {})
		m.to.Stop()
		m.from.Config.Limits.MemoryBytes, m.to.Config.Limits.MemoryBytes = brokertest.TinyMemory, brokertest.TinyMemory
		testkit.Must(t, m.from.Disk().Remove(f.dir()+"/HANDED")) // the former owner must measure a state that it cannot load
		m.to.Launch()
		f.expectKept(m.from)
		if f.shard(m.to) != nil {
			t.Fatal("the owner loaded the state")
		}
		m.to.Stop()
		m.to.Config.Limits.MemoryBytes = brokertest.HighMemory
		m.to.Start()
		f.settle()
		f.verify(0)
	})
}

func TestCancelledCopyIsKeptWhileTheOwnerIsDown(t *testing.T) {
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(256 << 10)
		m := f.begin()
		f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
		m.to.Stop()
		f.cancel(m)
		m.from.Stop()
		f.expectKept(m.to)
		m.from.Start()
		f.settle()
		f.verify(0)
	})
}

// A trim passes the end of the copy after the destination has stored the idempotent producers.
func TestShardMoveKeepsProducersAfterALateTrim(t *testing.T) {
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		idle := f.publisher()
		testkit.Must(t, f.publish(idle, 1))
		f.fill(64 << 10) // less than a segment, so only the checkpoint stores a producer snapshot
		opened, release := f.other().Disk().Hold(faultfs.OpOpen, func(name string) bool {
			return strings.HasPrefix(name, f.dir()) && strings.Contains(name, ".state")
		})
		m := f.begin()
		f.await("the checkpoint has begun", func() bool { return len(opened) > 0 })
		f.fill(32 << 10)
		_, err := f.client.Trim(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Trim{Before: f.shard(m.from).Mark()})
		release()
		testkit.Must(t, err)
		f.settle()
		testkit.Must(t, f.publish(idle, 1))
		k := f.shard(m.to)
		last, _, err := k.Segments.Records(k.Mark()-1, 1, nil)
		if err != nil || last[0].Sequence != 1 { // a publisher that the shard has forgotten restarts at sequence 0
			t.Errorf("batch after the move: %+v, %v; want sequence 1", last, err)
		}
	})
}

// An earlier release ignores the destination's marker, and can stop while it replaces the state.
func TestCompleteCopyWithMissingStateIsCopiedAgain(t *testing.T) {
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(32 << 10)
		f.commit("key", 8)
		renamed, release := f.other().Disk().Hold(faultfs.OpRename, func(name string) bool { return strings.Contains(name, "/HANDED") })
		defer release()
		m := f.begin()
		f.await("the marker is written", func() bool { return len(renamed) > 0 })
		m.to.Kill()
		release()
		testkit.Must(t, m.to.Disk().Rename(f.dir()+"/HANDED"+vfs.TempSuffix, f.dir()+"/HANDED"))
		testkit.Must(t, m.to.Disk().Remove(f.dir()+"/state/snapshot"))
		m.to.Start()
		f.settle()
		if f.owner() != m.to || len(f.keys) != 1 {
			t.Errorf("the assignment is %+v, and %d keys were written", f.place(), len(f.keys))
		}
		f.verify(0)
	})
}
