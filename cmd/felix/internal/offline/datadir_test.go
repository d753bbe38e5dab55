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
	"felix.dev/felix/broker/wal"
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
	err = d.Scan(&d.Shards[0], func(r seglog.Record) error {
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
