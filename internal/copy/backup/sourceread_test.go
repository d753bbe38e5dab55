package backup

import (
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (d *deployment) firstShard(stream string) admin.ShardRef {
	d.t.Helper()
	st, err := d.Stream(d.t.Context(), named(stream))
	testkit.Must(d.t, err)
	return admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation, PageVersion: admin.StoredPages}
}

// withUnsyncedOrders runs a test with five acknowledged records that no sync has covered.
func withUnsyncedOrders(t *testing.T, test func(*testing.T, *simcluster.Node, *deployment)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		n := simcluster.New(t, testkit.Seed(t)).AddStandalone("source").Start()
		d := &deployment{Client: n.Admin(), records: n.Client(), t: t}
		d.create(admin.StreamSpec{Name: named("orders"), Fsync: admin.Fsync{Mode: "Interval", Every: admin.Duration(time.Hour)}})
		for range 5 {
			d.publish("orders", 1, 400<<10)
		}
		test(t, n, d)
	})
}

func TestReadSyncsOnlyPagesThatAreNotDurable(t *testing.T) {
	withUnsyncedOrders(t, func(t *testing.T, n *simcluster.Node, d *deployment) {
		for _, c := range []struct {
			from  uint64
			syncs bool
		}{{4, true}, {0, false}, {2, false}, {6, true}} {
			before := n.Disk().Counts().Of(faultfs.OpDatasync)
			_, err := d.ReadLog(t.Context(), d.firstShard("orders"), c.from)
			testkit.Must(t, err)
			if got := n.Disk().Counts().Of(faultfs.OpDatasync) > before; got != c.syncs {
				t.Errorf("read from offset %d: got a sync %t, want %t", c.from, got, c.syncs)
			}
			d.publish("orders", 1, 0)
		}
	})
}

func TestBackupRescuesRecordsThatCannotBeSynced(t *testing.T) {
	withUnsyncedOrders(t, func(t *testing.T, n *simcluster.Node, d *deployment) {
		defer n.Kill()
		n.Disk().Inject(faultfs.Fault{Op: faultfs.OpDatasync, Times: -1})
		if got := openRepository(t, t.TempDir()).create(d).Records; got != 5 {
			t.Errorf("back up a log that cannot sync: got %d records, want 5", got)
		}
		page, err := d.ReadLog(t.Context(), d.firstShard("orders"), 4)
		testkit.Must(t, err)
		if page.Shards != 0 {
			t.Errorf("read an unsynced page: got the shard count %d, want none, so that mirrors reject the page", page.Shards)
		}
	})
}

func TestBackupRescuesRecordsFromAStalledDisk(t *testing.T) {
	withUnsyncedOrders(t, func(t *testing.T, n *simcluster.Node, d *deployment) {
		const stall = 5 * time.Minute // outlasts the backup's retries
		n.Disk().SetSyncLatency(stall)
		defer time.Sleep(stall)
		defer n.Disk().SetSyncLatency(0)
		if got := openRepository(t, t.TempDir()).create(d).Records; got != 5 {
			t.Errorf("back up a log whose sync hangs: got %d records, want 5", got)
		}
	})
}

func TestIsolatedLeaderDoesNotReportTheEndOfItsLog(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		d := &deployment{Client: c.Nodes()[0].Admin(), records: c.Nodes()[0].Client(), t: t}
		d.create(admin.StreamSpec{Name: named("orders"), Durability: "Quorum"})
		last, shard := d.publish("orders", 1, 0), d.firstShard("orders")
		st, err := d.Stream(t.Context(), shard.Name)
		testkit.Must(t, err)
		leader := c.Node(st.Shards[0].Leader)
		defer c.Net.HealAll()
		for _, n := range c.Nodes() {
			if n != leader {
				c.Net.Cut(leader.Name, n.Name)
			}
		}
		if page, err := leader.Admin().ReadLog(t.Context(), shard, last+1); err == nil {
			t.Errorf("read the end from an isolated leader: got offset %d, want an error", page.NextOffset)
		}
	})
}
