package broker_test

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestChangeReconcilesOnlyItsStream(t *testing.T) {
	r := run(t, t.TempDir())
	streams, demo := r.broker.Streams(), named(devStream).CatalogName()
	testkit.Must(t, streams.Sync(bounded(t)))
	before := streams.Get(demo) // every reconcile replaces this value
	r.create(admin.StreamSpec{Name: named("s")})
	testkit.Must(t, r.admin().DeleteStream(bounded(t), named("s")))
	testkit.Must(t, streams.Sync(bounded(t)))
	if streams.Get(demo) != before {
		t.Error("an unchanged stream was reconciled")
	}
}

func TestFailedDeletionServesStreamAgain(t *testing.T) {
	r := run(t, t.TempDir())
	c := r.client()
	publishNumbers(t, c, devStream, 0, 5)
	e := r.broker.Streams().Get(named(devStream).CatalogName()).Entry
	obstacle := filepath.Join(datadir.StreamDir(r.dir, e), datadir.DeletedMarker)
	testkit.Must(t, os.MkdirAll(filepath.Join(obstacle, "x"), 0o700))
	if err := r.broker.Admin().DeleteStream(bounded(t), named(devStream)); err == nil {
		t.Fatal("deleted without a marker")
	}
	publishNumbers(t, c, devStream, 5, 5)
	readNumbers(t, c, devStream, client.Earliest(), 0, 10)
	if n := r.firstShard(devStream).Counts().Records; n != 10 {
		t.Errorf("counted %d records, want 10", n)
	}
	testkit.Must(t, os.RemoveAll(obstacle))
	testkit.Must(t, r.broker.Admin().DeleteStream(bounded(t), named(devStream)))
}

func TestImportedMemoryStreamDoesNotReuseOffsets(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a := addMember(newCluster(t), "a")
		member := a.Config.Cluster
		a.Config.Cluster = nil
		a.Start()
		createStream(t, a, admin.StreamSpec{Name: named("m"), Durability: "Memory"})
		publishNumbers(t, a.Client(), "m", 0, 5)
		a.Stop()
		a.Config.Cluster = member
		a.Start()
		testkit.Eventually(t, "the stream is imported", func() bool { return publishOnce(a.Broker(), "m") == nil })
		if oldest := a.Broker().Streams().Get(named("m").CatalogName()).Status(0).Shard.Oldest(); oldest < 5 {
			t.Errorf("offset %d was reused", oldest)
		}
	})
}
