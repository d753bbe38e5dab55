package seglog

import (
	"encoding/hex"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// A crash during compaction can leave a segment without its index. A replica that then underestimated the newest time
// would give later records other times than its peers.
func TestNewestTimeSurvivesALostIndex(t *testing.T) {
	d, r := newDisk(t), batch(0, 1, 10)
	r.TimeMicros = 12345
	l, _ := mustOpen(t, d.compactConfig())
	mustAppend(t, l, r)
	mustSeal(t, l)
	mustClose(t, l)
	testkit.Must(t, d.fs.Remove(d.path(0, indexSuffix)))
	l, _ = mustOpen(t, d.compactConfig())
	if got := l.Stats().NewestMicros; got != r.TimeMicros {
		t.Errorf("newest time after reopening: got %d, want %d", got, r.TimeMicros)
	}
}

func TestEmptiedLogKeepsItsNewestTime(t *testing.T) {
	for name, prepare := range map[string]func(*disk, *Log){
		"no later record": func(*disk, *Log) {},
		"unsynced record": func(_ *disk, l *Log) {
			r := batch(1, 1, 10)
			r.TimeMicros = 99999
			mustAppend(t, l, r)
		},
		"first write fails": func(d *disk, _ *Log) {
			d.fs.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: faultfs.HasSuffix(newestName + ".tmp")})
		},
	} {
		d, r := newDisk(t), batch(0, 1, 10)
		r.TimeMicros = 12345
		l, _ := mustOpen(t, d.compactConfig())
		mustAppend(t, l, r)
		mustSeal(t, l)
		prepare(d, l)
		_, err := l.TrimTo(1)
		testkit.Must(t, err)
		d = d.crash(faultfs.Drop, 1)
		l, _ = mustOpen(t, d.compactConfig())
		if got := l.Stats(); got.NewestMicros != r.TimeMicros || got.Oldest != got.Next {
			t.Errorf("%s: stats after a crash: got %+v, want no records and the time %d", name, got, r.TimeMicros)
		}
		got, golden := hex.Dump(d.read(filepath.Join(diskDir, newestName))), filepath.Join("testdata", newestName+".hex")
		if *update {
			mustWrite(t, golden, []byte(got))
		}
		if want := string(mustRead(t, golden)); got != want {
			t.Errorf("%s: %s =\n%s\nwant\n%s", name, newestName, got, want)
		}
		testkit.Must(t, Remove(d.copy().fs, diskDir))
	}
}
