package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/simcluster"
)

// corruptedBroker returns a stopped broker with streams "good" and "bad" of 100 records each, after calling damage.
func corruptedBroker(t *testing.T, damage func(bad, good string)) *brokertest.DevBroker {
	t.Helper()
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir)
	bad := r.Create(admin.StreamSpec{Name: brokertest.Named("bad")})
	good := r.Create(admin.StreamSpec{Name: brokertest.Named("good")})
	c := r.Client()
	for _, s := range []string{"good", "bad"} {
		brokertest.PublishNumbers(t, c, s, 0, 100)
	}
	_ = c.Close()
	r.Stop()
	of := func(st *admin.Stream) string {
		return filepath.Join(dir, datadir.StreamsDir, simcluster.Tenant, "default", st.Spec.Stream, st.Incarnation, "0")
	}
	damage(of(&bad), of(&good))
	return brokertest.StartDev(t, dir)
}

func segmentIn(t *testing.T, shard string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(shard, "*.log"))
	if err != nil || len(names) != 1 {
		t.Fatalf("segments %v, %v", names, err)
	}
	return names[0]
}

func flip(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b[at] ^= 0xff
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// If acknowledged data is corrupt, earlier records stay readable and appends are rejected. The broker starts and serves
// its other streams.
func TestCorruptLog(t *testing.T) {
	r := corruptedBroker(t, func(bad, _ string) { flip(t, segmentIn(t, bad), 2000) })
	c := r.Client()
	brokertest.PublishNumbers(t, c, "good", 100, 1)
	brokertest.ReadNumbers(t, c, "good", client.Earliest(), 0, 101)

	_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("bad"), client.Message{Payload: []byte("x")})
	if _, ok := errors.AsType[*client.Error](err); !ok {
		t.Errorf("publish: %v", err)
	}
	brokertest.ReadNumbers(t, c, "bad", client.Earliest(), 0, 10)
	st, err := r.Admin().Stream(brokertest.Bounded(t), brokertest.Named("bad"))
	if err != nil || !strings.Contains(st.Shards[0].Error, "corrupt") {
		t.Errorf("shown as %+v, %v", st, err)
	}
	ready, err := r.Admin().Readiness(brokertest.Bounded(t))
	if err != nil || !ready.Ready || !strings.Contains(ready.Checks[1].Message, "dev/default/bad") {
		t.Errorf("readiness %+v, %v", ready, err)
	}
}

// If a log cannot be opened, requests for its stream fail with the reason.
func TestUnreadableLog(t *testing.T) {
	r := corruptedBroker(t, func(bad, good string) { // a segment that belongs to another log
		b, err := os.ReadFile(segmentIn(t, good))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(segmentIn(t, bad), b, 0o600); err != nil {
			t.Fatal(err)
		}
	})
	c := r.Client()
	brokertest.PublishNumbers(t, c, "good", 100, 1)
	_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("bad"), client.Message{Payload: []byte("x")})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code.String() != "shard_unavailable" {
		t.Errorf("publish: %v", err)
	}
	st, err := r.Admin().Stream(brokertest.Bounded(t), brokertest.Named("bad"))
	if err != nil || st.Shards[0].Error == "" {
		t.Errorf("shown as %+v, %v", st, err)
	}
	// The stream can still be deleted, and its successor starts after any offset that it may have had.
	if err := r.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("bad")); err != nil {
		t.Fatal(err)
	}
	if st := r.Create(admin.StreamSpec{Name: brokertest.Named("bad")}); st.Shards[0].NextOffset < 100 {
		t.Errorf("successor starts at %d", st.Shards[0].NextOffset)
	}
}

// A damaged catalog is an error that says so, and nothing is removed because of it.
func TestCorruptCatalog(t *testing.T) {
	for name, tt := range map[string]struct {
		damage func(path string) error
		is     func(error) bool
	}{
		"damaged": {
			func(path string) error { return os.WriteFile(path, []byte("{}"), 0o600) },
			func(err error) bool { _, ok := errors.AsType[*catalog.CorruptError](err); return ok },
		},
		"missing": {os.Remove, func(err error) bool { return errors.Is(err, catalog.ErrMissing) }},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			r := brokertest.StartDev(t, dir)
			c := r.Client()
			brokertest.PublishNumbers(t, c, brokertest.DevStream, 0, 10)
			_ = c.Close()
			r.Stop()
			path := filepath.Join(dir, datadir.CatalogFile)
			saved, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := tt.damage(path); err != nil {
				t.Fatal(err)
			}
			if _, err := broker.Start(t.Context(), brokertest.DevConfig(dir)); !tt.is(err) {
				t.Fatalf("got %v", err)
			}
			if err := os.WriteFile(path, saved, 0o600); err != nil {
				t.Fatal(err)
			}
			r = brokertest.StartDev(t, dir)
			brokertest.ReadNumbers(t, r.Client(), brokertest.DevStream, client.Earliest(), 0, 10)
		})
	}
}
