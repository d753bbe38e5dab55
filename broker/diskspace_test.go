package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/testdisk"
)

const (
	smallReserve = 2 << 20
	bulkRecords  = 48 // of 128 KiB: three times the reserve
)

// limitedDisk gives a broker a disk that the test can fill, and adds it to disks.
func limitedDisk(disks *[]*testdisk.Disk) func(*Config) {
	return func(cfg *Config) {
		disk := testdisk.New(cfg.DataDir, 1<<30)
		*disks = append(*disks, disk)
		cfg.FS, cfg.DiskReserveBytes, cfg.Streams.SegmentBytes = disk, smallReserve, 512<<10
	}
}

func publishBulk(ctx context.Context, t *testing.T, c *client.Client, name string) {
	t.Helper()
	for range bulkRecords {
		testkit.Eventually(t, "a publish succeeds", func() bool {
			_, err := c.Publish(ctx, streamOf(name), client.Message{Payload: make([]byte, 128<<10)})
			return err == nil
		})
	}
}

// publishOnce publishes through a broker without a client's retries.
func publishOnce(b *Broker, name string) error {
	s, err := b.streams.Stream(stream.Name(named(name).CatalogName()))
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	s.Places()[0].Publish(&stream.Publish{
		Records: wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, []byte("x"))}, Done: func(r stream.Result) { done <- r.Err },
	})
	return <-done
}

// checkFullDisk verifies that stream s rejects publishes and serves its records to a new subscriber.
func checkFullDisk(ctx context.Context, t *testing.T, b *Broker, c *client.Client) {
	t.Helper()
	testkit.Eventually(t, "publishers get a disk-full error", func() bool {
		e, ok := errors.AsType[*stream.Error](publishOnce(b, "s"))
		return ok && e.Code == wire.CodeOverloaded && e.Reason == "storage" && strings.Contains(e.Message, "disk is full")
	})
	sub, err := c.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	defer func() { _ = sub.Close() }()
	for i := range bulkRecords {
		if e, err := sub.Next(ctx); err != nil || len(e.Payload) != 128<<10 {
			t.Fatalf("record %d: %d bytes, %v", i, len(e.Payload), err)
		}
	}
	testkit.Eventually(t, "the broker is ready and reports the full disk", func() bool {
		checks := b.readiness(ctx)
		return !slices.ContainsFunc(checks, func(c admin.Check) bool { return !c.Ready }) &&
			slices.ContainsFunc(checks, func(c admin.Check) bool { return c.Name == "disk" })
	})
	if _, _, err := b.Admin().CreateStream(ctx, admin.StreamSpec{Name: named("new")}, ""); !vfs.IsFull(err) {
		t.Errorf("create: %v", err)
	}
}

// eachRemedy runs a test for each way to free the space of stream s.
func eachRemedy(t *testing.T, test func(t *testing.T, free func(context.Context, *Broker) error)) {
	t.Helper()
	for name, free := range map[string]func(context.Context, *Broker) error{
		"delete": func(ctx context.Context, b *Broker) error { return b.Admin().DeleteStream(ctx, named("s")) },
		"retention": func(ctx context.Context, b *Broker) error {
			_, err := b.Admin().UpdateStream(ctx, named("s"), admin.StreamChange{Retention: &admin.Retention{MaxBytes: 512 << 10}})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, free)
		})
	}
}

func TestFullDiskStandalone(t *testing.T) {
	t.Parallel()
	eachRemedy(t, func(t *testing.T, free func(context.Context, *Broker) error) {
		t.Helper()
		var disks []*testdisk.Disk
		r := run(t, t.TempDir(), limitedDisk(&disks))
		r.create(admin.StreamSpec{Name: named("s")})
		publishBulk(r.ctx(), t, r.client(), "s")
		r.stop()
		disks[0].SetFree(0)
		r = run(t, r.dir, func(cfg *Config) { cfg.FS, cfg.DiskReserveBytes = disks[0], smallReserve })
		disks[0].SetFree(0)
		checkFullDisk(r.ctx(), t, r.broker, r.client())
		testkit.Must(t, free(r.ctx(), r.broker))
		testkit.Eventually(t, "publishing resumes", func() bool { return publishOnce(r.broker, devStream) == nil })
	})
}

// limitedCluster starts three brokers with the Quorum streams s, which holds bulkRecords, and other.
func limitedCluster(t *testing.T) (ctx context.Context, brokers []*memberBroker, disks []*testdisk.Disk) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	t.Cleanup(cancel)
	c := newTestCluster(t)
	for _, node := range []string{"a", "b", "z"} {
		brokers = append(brokers, c.add(node, limitedDisk(&disks)).start())
	}
	c.settled(3)
	for _, name := range []string{"s", "other"} {
		_, _, err := brokers[0].broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: "Quorum"}, "")
		testkit.Must(t, err)
	}
	publishBulk(ctx, t, brokers[0].client(), "s")
	return ctx, brokers, disks
}

func fillDisk(t *testing.T, b *memberBroker, disk *testdisk.Disk) {
	t.Helper()
	testkit.Eventually(t, "the disk is full", func() bool {
		disk.SetFree(0)
		return b.broker.reserve.Full()
	})
}

func TestFullDiskOnAllBrokers(t *testing.T) {
	t.Parallel()
	eachRemedy(t, func(t *testing.T, free func(context.Context, *Broker) error) {
		t.Helper()
		ctx, brokers, disks := limitedCluster(t)
		for i, b := range brokers { // each restart needs elections
			b.stop()
			disks[i].SetFree(0)
			b.start()
		}
		for i, b := range brokers {
			fillDisk(t, b, disks[i])
		}
		a := brokers[0]
		checkFullDisk(ctx, t, a.broker, a.client())
		testkit.Must(t, free(ctx, a.broker))
		for _, b := range brokers {
			testkit.Eventually(t, "publishing resumes", func() bool { return !b.broker.reserve.Full() && publishOnce(b.broker, "other") == nil })
		}
	})
}

// The majority continues, and the full replica falls behind. It must free space before it can apply the trim or drop entry.
func TestFullDiskOnOneBroker(t *testing.T) {
	t.Parallel()
	eachRemedy(t, func(t *testing.T, free func(context.Context, *Broker) error) {
		t.Helper()
		ctx, brokers, disks := limitedCluster(t)
		a, z := brokers[0], brokers[2]
		publishBulk(ctx, t, a.client(), "s")
		e := z.broker.streams.Get(named("s").CatalogName())
		testkit.Eventually(t, "z leads", func() bool {
			_ = a.broker.member.cluster.TransferLeader(ctx, e.Entry.Places[0].Group, "z") // checked below
			return e.Status(0).Route.Local != nil
		})
		fillDisk(t, z, disks[2])
		testkit.Eventually(t, "leadership leaves the full disk", func() bool { return e.Status(0).Route.Node != "" })
		publishBulk(ctx, t, a.client(), "s")
		testkit.Eventually(t, "the replica stops storing records", z.broker.reserve.Low)
		testkit.Must(t, free(ctx, a.broker))
		testkit.Eventually(t, "the replica has space and is in sync", func() bool {
			return !z.broker.reserve.Full() && len(z.broker.member.cluster.Lacks()) == 0
		})
	})
}
