package storage

import (
	"io/fs"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simdisk"
)

// fullDisk is a file system that, while full, allows creating and overwriting files but not extending them.
type fullDisk struct {
	*simdisk.Disk

	full atomic.Bool
}

func (d *fullDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.Disk.OpenFile(name, flag, perm)
	return fullFile{f, d}, err
}

type fullFile struct {
	vfs.File

	d *fullDisk
}

func (f fullFile) WriteAt(b []byte, at int64) (int, error) {
	if f.d.full.Load() {
		if size, err := f.Size(); err != nil || at+int64(len(b)) > size {
			return 0, &fs.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC}
		}
	}
	return f.File.WriteAt(b, at)
}

// A broker restarted with a full disk stays up and reports the problem while the others continue. It catches up
// automatically once space is freed.
func TestRestartWithAFullDisk(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		brokertest.AddMember(c, "b").Start()
		z := brokertest.AddMember(c, "z")
		disk := &fullDisk{Disk: z.Disk()}
		z.Config.FS, z.Config.Health.Listen = disk, c.Net.FreeAddr("z")
		z.Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: 2}, ""); err != nil {
			t.Fatal(err)
		}
		through := a.Client()
		published := 0
		publish := brokertest.KeyedPublisher(ctx, t, through, "s", &published)
		publish(20)
		disk.full.Store(true)
		publish(20)
		z.Stop()
		started := brokertest.StartInBackground(z)
		publish(20)
		full := func() bool {
			st, err := parts.Of(a.Broker()).ClusterAPI.ClusterStatus(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for i := range st.Brokers {
				if f := st.Brokers[i].Facts; st.Brokers[i].Node == "z" && f != nil {
					return f.Disk.Full
				}
			}
			return false
		}
		testkit.Eventually(t, "it says that its disk is full", full)
		if status, body := brokertest.HTTPGet(ctx, t, c.HTTP(), "http://"+z.Config.Health.Listen+"/healthz"); status != http.StatusOK { // a restart would not free disk space
			t.Errorf("does it live? %d, %s", status, body)
		}
		if status, body := brokertest.HTTPGet(ctx, t, c.HTTP(), "http://"+z.Config.Health.Listen+"/readyz"); status != http.StatusServiceUnavailable {
			t.Errorf("is it ready? %d, %s", status, body)
		}
		disk.full.Store(false)
		testkit.Must(t, <-started)
		testkit.Eventually(t, "it says that there is room", func() bool { return !full() })
		publish(20)
		c.AwaitInSync()
		n := 0
		for shard := range uint32(2) {
			n += brokertest.CountRecords(ctx, t, z, "s", shard)
		}
		if n != published {
			t.Errorf("%d records of %d are there", n, published)
		}
		testkit.Eventually(t, "z is in sync", func() bool {
			for _, b := range parts.Of(a.Broker()).Cluster.Status(ctx).Brokers {
				if b.NodeID == "z" {
					return b.InSync
				}
			}
			return false
		})
	})
}
