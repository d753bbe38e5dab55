package datadir

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

// Data unknown to the catalog is removed only if it has a deletion marker.
func TestSweep(t *testing.T) {
	dir := t.TempDir()
	known := catalog.Entry{
		Spec:        catalog.StreamSpec{Name: catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}, Shards: 1},
		Incarnation: strings.Repeat("a", 32),
	}
	orphan, deleted := known, known
	orphan.Incarnation, deleted.Incarnation = strings.Repeat("b", 32), strings.Repeat("c", 32)
	for _, e := range []*catalog.Entry{&known, &orphan, &deleted} {
		if err := os.MkdirAll(ShardDir(dir, e, 0), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, e := range []*catalog.Entry{&known, &deleted} { // one deletion did not come to the catalog
		if err := os.WriteFile(filepath.Join(StreamDir(dir, e), DeletedMarker), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var logged strings.Builder
	if err := Sweep(vfs.OS, vfs.OS, dir, []catalog.Entry{known}, slog.New(slog.NewTextHandler(&logged, nil))); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{
		ShardDir(dir, &known, 0): true, filepath.Join(StreamDir(dir, &known), DeletedMarker): false,
		ShardDir(dir, &orphan, 0): true, StreamDir(dir, &deleted): false,
	} {
		if _, err := vfs.OS.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v", path, err)
		}
	}
	if strings.Count(logged.String(), "level=") != 1 || !strings.Contains(logged.String(), orphan.Incarnation) {
		t.Errorf("logged %q", logged.String())
	}
}

func TestSweepKeepsAStreamThatIsListedInAnotherCase(t *testing.T) {
	listed := catalog.Entry{Spec: catalog.StreamSpec{Name: catalog.Name{Tenant: "t", Namespace: "n", Stream: "orders"}}, Incarnation: strings.Repeat("a", 32)}
	live := listed
	live.Spec.Name.Stream = "Orders"
	for _, marked := range []bool{false, true} {
		dir := t.TempDir()
		testkit.Must(t, os.MkdirAll(ShardDir(dir, &listed, 0), 0o700))
		if marked {
			testkit.Must(t, os.WriteFile(filepath.Join(StreamDir(dir, &listed), DeletedMarker), nil, 0o600))
		}
		var logged strings.Builder
		testkit.Must(t, Sweep(vfs.OS, vfs.OS, dir, []catalog.Entry{live}, slog.New(slog.NewTextHandler(&logged, nil))))
		if _, err := os.Stat(ShardDir(dir, &listed, 0)); err != nil || logged.Len() > 0 {
			t.Errorf("sweep with deletion marker %t: got error %v for the shard and log %q, want neither", marked, err, logged.String())
		}
	}
}
