package broker

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestChangeReconcilesOnlyItsStream(t *testing.T) {
	r := run(t, t.TempDir())
	streams, demo := r.broker.streams, named(devStream).CatalogName()
	testkit.Must(t, streams.Sync(r.ctx()))
	before := streams.Get(demo) // every reconcile replaces this value
	r.create(admin.StreamSpec{Name: named("s")})
	testkit.Must(t, r.admin().DeleteStream(r.ctx(), named("s")))
	testkit.Must(t, streams.Sync(r.ctx()))
	if streams.Get(demo) != before {
		t.Error("an unchanged stream was reconciled")
	}
}

func TestFailedDeletionServesStreamAgain(t *testing.T) {
	r := run(t, t.TempDir())
	c := r.client()
	r.publish(c, devStream, 0, 5)
	e := r.broker.streams.Get(named(devStream).CatalogName()).Entry
	obstacle := filepath.Join(datadir.StreamDir(r.dir, e), datadir.DeletedMarker)
	testkit.Must(t, os.MkdirAll(filepath.Join(obstacle, "x"), 0o700))
	if err := r.broker.Admin().DeleteStream(r.ctx(), named(devStream)); err == nil {
		t.Fatal("deleted without a marker")
	}
	r.publish(c, devStream, 5, 5)
	r.read(c, devStream, client.Earliest(), 0, 10)
	if n := r.firstShard(devStream).Counts().Records; n != 10 {
		t.Errorf("counted %d records, want 10", n)
	}
	testkit.Must(t, os.RemoveAll(obstacle))
	testkit.Must(t, r.broker.Admin().DeleteStream(r.ctx(), named(devStream)))
}

func TestImportedMemoryStreamDoesNotReuseOffsets(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	r.create(admin.StreamSpec{Name: named("m"), Durability: "Memory"})
	r.publish(r.client(), "m", 0, 5)
	r.stop()
	a := newTestCluster(t).add("a", func(cfg *Config) { cfg.DataDir = r.dir }).start()
	testkit.Eventually(t, "the stream is imported", func() bool { return publishOnce(a.broker, "m") == nil })
	if oldest := a.broker.streams.Get(named("m").CatalogName()).Status(0).Shard.Oldest(); oldest < 5 {
		t.Errorf("offset %d was reused", oldest)
	}
}
