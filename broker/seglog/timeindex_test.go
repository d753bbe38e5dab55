package seglog

import (
	"encoding/hex"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/internal/base/timeindex"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestTimeIndexFileDescribesOnlyCurrentRecords(t *testing.T) {
	var x timeindex.Index
	_, _, err := x.Extend(1, 4, func(p *timeindex.Page) (uint64, int, error) {
		p.Add(2, 1_700_000_000_000)
		return 4, 300, nil
	})
	testkit.Must(t, err)
	index, path := x.Encode(4), filepath.Join(diskDir, timeIndexName)
	open := func(d *disk) *Log {
		cfg := d.config()
		cfg.Fsync = FsyncManual
		l, _ := mustOpen(t, cfg)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	check := func(step string, l *Log, want []byte) {
		t.Helper()
		if got := l.TimeIndexFile().Load(); string(got) != string(want) {
			t.Fatalf("Load %s: got %x, want %x", step, got, want)
		}
	}
	d := newDisk(t)
	l := open(d)
	mustAppend(t, l, batch(0, 2, 20))
	truncated := d.copy()
	mustAppend(t, l, batch(2, 2, 20))
	testkit.Must(t, l.Sync())
	file := l.TimeIndexFile()
	testkit.Must(t, file.Store(index, 4))
	stored, golden := d.read(path), filepath.Join("testdata", timeIndexName+".hex")
	if *update {
		mustWrite(t, golden, []byte(hex.Dump(stored)))
	}
	if got, want := hex.Dump(stored), string(mustRead(t, golden)); got != want {
		t.Fatalf("Store: got\n%swant\n%s", got, want)
	}
	check("after a restart", open(d.copy()), index)
	testkit.Must(t, Remove(d.copy().fs, diskDir))
	if report, err := Inspect(d.fs, diskDir); err != nil || len(report.Notes) > 0 {
		t.Fatalf("Inspect: got %v, %v, want no notes", report.Notes, err)
	}
	for i := range stored {
		d.write(path, stored[:i])
		check("of a short file", l, nil)
		d.write(path, stored)
		d.flip(path, int64(i), i%8)
		check("of a corrupt file", l, nil)
	}
	d.write(path, stored)

	truncated.write(path, stored)
	truncated.fs.Inject(faultfs.Fault{Op: faultfs.OpRemove, Name: faultfs.HasSuffix(timeIndexName)})
	mustAppend(t, open(truncated), batch(2, 5, 20))
	check("after a truncated log grew again", open(truncated.copy()), nil)

	testkit.Must(t, l.Reset(0))
	mustAppend(t, l, batch(0, 5, 20))
	testkit.Must(t, file.Store(index, 4))
	check("after Reset", l, nil)
	check("after Reset and a restart", open(d.copy()), nil)
}
