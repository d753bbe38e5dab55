package offline

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/testkit"
)

func TestScanReadsWriteAheadLogWithoutModifyingIt(t *testing.T) {
	live, crashed, incarnation := t.TempDir(), t.TempDir(), strings.Repeat("0", 32)
	shard := "streams/a/b/c/" + incarnation + "/0"
	w, _, err := wal.Open(wal.Config{Dir: filepath.Join(live, "wal"), Alone: -1})
	testkit.Must(t, err)
	journal, err := w.Journal("shard/" + incarnation + "/0")
	testkit.Must(t, err)
	l, _, err := seglog.Open(seglog.Config{Dir: filepath.Join(live, shard), Journal: journal})
	testkit.Must(t, err)
	for offset := range uint64(3) {
		testkit.Must(t, l.Append([]seglog.Record{{Kind: seglog.KindGenerationStart, Base: offset, Count: 1}}))
	}
	testkit.Eventually(t, "the commit", func() bool { return l.Durable() == 3 })
	testkit.Must(t, errors.Join(os.CopyFS(crashed, os.DirFS(live)), l.Close(), w.Close()))
	// A power failure tears the segment's second record.
	testkit.Must(t, os.Truncate(filepath.Join(crashed, shard, "00000000000000000000.log"), 64+44+30))

	before := contents(t, crashed)
	d, err := Open(crashed)
	testkit.Must(t, err)
	var offsets []uint64
	_, err = d.Scan(&d.Shards[0], func(r seglog.Record) error {
		offsets = append(offsets, r.Base)
		return nil
	})
	d.Close()
	if err != nil || !slices.Equal(offsets, []uint64{0, 1, 2}) {
		t.Errorf("read offsets %v: %v", offsets, err)
	}
	if len(d.Faults) != 1 || filepath.Base(d.Faults[0].Path) != "catalog.json" {
		t.Errorf("faults %v, want the missing catalog", d.Faults)
	}
	if !maps.Equal(before, contents(t, crashed)) {
		t.Error("the directory was modified")
	}
}

func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	testkit.Must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[path] = string(testkit.ReadFile(t, path))
		}
		return err
	}))
	return files
}

func TestScanReadsRecordsThatOnlyTheStateLogHas(t *testing.T) {
	live, crashed, shard := t.TempDir(), t.TempDir(), "streams/a/b/c/"+strings.Repeat("0", 32)+"/0"
	open := func(cfg seglog.Config, _ bool) (*seglog.Log, error) {
		l, _, err := seglog.Open(cfg)
		return l, err
	}
	records, err := open(seglog.Config{Dir: filepath.Join(live, shard)}, false)
	testkit.Must(t, err)
	l, _, err := statelog.Open(statelog.Config{Dir: statelog.Dir{FS: vfs.OS, Shard: filepath.Join(live, shard)}, Records: records, Open: open})
	testkit.Must(t, err)
	for offset := range uint64(2) {
		changes := []shardstate.Change{{Key: "k", Entry: shardstate.Entry{Version: offset}}}
		testkit.Must(t, l.Commit(nil, changes, []seglog.Record{{Kind: seglog.KindGenerationStart, Base: offset, Count: 1}}, offset))
	}
	testkit.Must(t, errors.Join(os.CopyFS(crashed, os.DirFS(live)), l.Close(), records.Close()))
	testkit.Must(t, os.Truncate(filepath.Join(crashed, shard, "00000000000000000000.log"), 64+44))

	d, err := Open(crashed)
	testkit.Must(t, err)
	defer d.Close()
	var offsets []uint64
	_, err = d.Scan(&d.Shards[0], func(r seglog.Record) error {
		offsets = append(offsets, r.Base)
		return nil
	})
	testkit.Must(t, err)
	state, err := d.State(&d.Shards[0])
	if e, _ := state.Get(shardstate.TableShard, "k"); err != nil || e.Version != 1 || !slices.Equal(offsets, []uint64{0, 1}) {
		t.Errorf("offsets %v, version %d: %v", offsets, e.Version, err)
	}
}
