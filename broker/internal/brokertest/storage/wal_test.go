package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// After a clean shutdown the write-ahead log has no records of Durable streams, so a data directory without one, as
// earlier releases leave it, is equivalent.
func TestDataWithoutWriteAheadLog(t *testing.T) {
	testkit.Long(t)
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir)
	r.Create(admin.StreamSpec{Name: brokertest.Named("a")})
	r.Create(admin.StreamSpec{Name: brokertest.Named("b")})
	for round := range 2 {
		with, before := round == 0, 20*round
		c := r.Client()
		for n := range 20 { // alternate, because the streams share the write-ahead log
			brokertest.PublishNumbers(t, c, "a", before+n, 1)
			brokertest.PublishNumbers(t, c, "b", before+n, 1)
		}
		if st := parts.Of(r.Broker).WAL.Stats(); st.Commits == 0 {
			t.Error("nothing went to the write-ahead log")
		}
		_ = c.Close()
		r.Stop()
		path := filepath.Join(dir, datadir.WALDir)
		w, recovery, err := wal.Open(wal.Config{Dir: path})
		if err != nil {
			t.Fatal(err)
		}
		if len(recovery.Journals) != 0 {
			t.Errorf("the write-ahead log holds %v", recovery.Journals)
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		if !with {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
		r = brokertest.StartDev(t, dir)
		c = r.Client()
		brokertest.ReadNumbers(t, c, "a", client.Earliest(), 0, before+20)
		brokertest.ReadNumbers(t, c, "b", client.Earliest(), 0, before+20)
		_ = c.Close()
	}
}

// A corrupt write-ahead log prevents the start, with an error that gives the remedy.
func TestCorruptWriteAheadLog(t *testing.T) {
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir)
	r.Stop()
	path := filepath.Join(dir, datadir.WALDir, "00000000000000000001.wal")
	flip(t, path, 10)
	cfg := *brokertest.ConfigOf(r.Broker)
	cfg.Registry = nil // it belongs to the first broker
	_, err := broker.Start(context.Background(), cfg)
	if _, ok := errors.AsType[*wal.CorruptionError](err); !ok || !strings.Contains(err.Error(), "move the directory") {
		t.Fatalf("start: %v", err)
	}
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	brokertest.StartDev(t, dir)
}
