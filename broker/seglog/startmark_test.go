package seglog

import (
	"bytes"
	"slices"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
)

func TestStartMark(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		d := newDisk(t)
		cfg := d.punching(FsyncManual)
		cfg.MayPunch = func() bool { return upgraded }
		l, _ := mustOpen(t, cfg)
		mustAppend(t, l, batch(0, 10, 10))
		if _, err := l.TrimTo(4); err != nil {
			t.Fatal(err)
		}
		if err := l.StoreOldest(); err != nil {
			t.Fatal(err)
		}
		if _, rec := mustOpen(t, d.crash(faultfs.Drop, 1).manual()); (rec.Oldest == 4 && rec.Next == 10) != upgraded {
			t.Errorf("upgraded %v: recovery %+v", upgraded, rec)
		}
		if err := Remove(d.copy().fs, diskDir); err != nil {
			t.Error(err)
		}
		if err := l.Reset(0); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, batch(0, 10, 10))
		mustClose(t, l)
		if _, rec := mustOpen(t, cfg); rec.Oldest != 0 {
			t.Errorf("the start mark survived a reset: %+v", rec)
		}
	}
}

// FuzzStartMark checks that an invalid start mark hides no records and is removed.
func FuzzStartMark(f *testing.F) {
	f.Add(appendOffsetFile(nil, startMagic, 4, testIncarnation))
	f.Add(appendOffsetFile(nil, startMagic, 11, testIncarnation))
	f.Add(appendOffsetFile(nil, startMagic, 4, [16]byte{}))
	f.Add(appendMark(nil, 4, testIncarnation))
	f.Add([]byte(startMagic))
	f.Fuzz(func(t *testing.T, mark []byte) {
		d := newDisk(t)
		l, _ := mustOpen(t, d.config())
		mustAppend(t, l, batch(0, 10, 10))
		mustClose(t, l)
		d.write(diskDir+"/"+startName, mark)
		l, rec := mustOpen(t, d.config())
		valid := bytes.Equal(mark, appendOffsetFile(nil, startMagic, rec.Oldest, testIncarnation))
		if slices.Contains(rec.Removed, startName) == valid || !valid && rec.Oldest != 0 {
			t.Fatalf("recovery: %+v", rec)
		}
		checkDense(t, l, rec.Oldest, 10)
	})
}
