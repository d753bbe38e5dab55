package storage

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestChangeReconcilesOnlyItsStream(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	streams, demo := parts.Of(r.Broker).Streams, brokertest.Named(brokertest.DevStream).CatalogName()
	testkit.Must(t, streams.Sync(brokertest.Bounded(t)))
	before := streams.Get(demo) // every reconcile replaces this value
	r.Create(admin.StreamSpec{Name: brokertest.Named("s")})
	testkit.Must(t, r.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")))
	testkit.Must(t, streams.Sync(brokertest.Bounded(t)))
	if streams.Get(demo) != before {
		t.Error("an unchanged stream was reconciled")
	}
}

func TestFailedDeletionServesStreamAgain(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	c := r.Client()
	brokertest.PublishNumbers(t, c, brokertest.DevStream, 0, 5)
	e := parts.Of(r.Broker).Streams.Get(brokertest.Named(brokertest.DevStream).CatalogName()).Entry
	obstacle := filepath.Join(datadir.StreamDir(r.Dir, e), datadir.DeletedMarker)
	testkit.Must(t, os.MkdirAll(filepath.Join(obstacle, "x"), 0o700))
	if err := r.Broker.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named(brokertest.DevStream)); err == nil {
		t.Fatal("deleted without a marker")
	}
	brokertest.PublishNumbers(t, c, brokertest.DevStream, 5, 5)
	brokertest.ReadNumbers(t, c, brokertest.DevStream, client.Earliest(), 0, 10)
	if n := r.FirstShard(brokertest.DevStream).Counts().Records; n != 10 {
		t.Errorf("counted %d records, want 10", n)
	}
	testkit.Must(t, os.RemoveAll(obstacle))
	testkit.Must(t, r.Broker.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named(brokertest.DevStream)))
}

func TestImportedMemoryStreamDoesNotReuseOffsets(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a := brokertest.AddMember(brokertest.NewCluster(t), "a")
		member := a.Config.Cluster
		a.Config.Cluster = nil
		a.Start()
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("m"), Durability: "Memory"})
		brokertest.PublishNumbers(t, a.Client(), "m", 0, 5)
		a.Stop()
		a.Config.Cluster = member
		a.Start()
		testkit.Eventually(t, "the stream is imported", func() bool { return brokertest.PublishOnce(a.Broker(), "m") == nil })
		if oldest := parts.Of(a.Broker()).Streams.Get(brokertest.Named("m").CatalogName()).Status(0).Shard.Oldest(); oldest < 5 {
			t.Errorf("offset %d was reused", oldest)
		}
	})
}
