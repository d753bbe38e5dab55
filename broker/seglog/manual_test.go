package seglog

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func (d *disk) manual() Config {
	cfg := d.config()
	cfg.Fsync, cfg.SegmentBytes = FsyncManual, 1<<10
	return cfg
}

// In manual mode, records are committed when written, and flushed only on demand or when a segment is sealed.
func TestManualFlushesOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		c := newCommits()
		cfg := d.manual()
		cfg.Committed, cfg.SegmentBytes = c.report, 1<<20
		l, _, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		before := d.fs.Counts().Of(faultfs.OpDatasync)
		fillLog(t, l, c, 20, 100)
		time.Sleep(time.Hour)
		if n := d.fs.Counts().Of(faultfs.OpDatasync) - before; n != 0 || l.Durable() != 0 {
			t.Errorf("%d flushes, durable to %d", n, l.Durable())
		}
		for range 2 {
			if err := l.Sync(); err != nil || l.Durable() != 20 {
				t.Errorf("durable to %d, %v", l.Durable(), err)
			}
		}
		if n := d.fs.Counts().Of(faultfs.OpDatasync) - before; n != 1 {
			t.Errorf("%d flushes", n)
		}
		reopened, rec := mustOpen(t, d.crash(faultfs.Drop, 1).manual())
		if rec.Next != 20 {
			t.Errorf("recovery: %+v", rec)
		}
		mustClose(t, reopened)
		mustClose(t, l)
		if err := l.Sync(); !errors.Is(err, ErrClosed) {
			t.Errorf("after close: %v", err)
		}
	})
}

// A failed manual flush returns its error to the caller and poisons the log.
func TestManualFailedFlush(t *testing.T) {
	d := newDisk(t)
	l, _ := mustOpen(t, d.manual())
	mustAppend(t, l, batch(0, 1, 10))
	d.fs.Inject(faultfs.Fault{Op: faultfs.OpDatasync})
	for range 2 {
		if err := l.Sync(); !errors.Is(err, ErrPoisoned) {
			t.Errorf("sync: %v", err)
		}
	}
	if err := l.Append([]Record{batch(1, 1, 10)}); !errors.Is(err, ErrPoisoned) {
		t.Errorf("append: %v", err)
	}
}

func TestTrimTo(t *testing.T) {
	d := newDisk(t)
	c := newCommits()
	cfg := d.manual()
	cfg.Committed = c.report
	l, _ := mustOpen(t, cfg)
	fillLog(t, l, c, 60, 100)
	bases := d.bases(segmentSuffix)
	if len(bases) < 5 {
		t.Fatalf("segments %v", bases)
	}
	for _, step := range []struct {
		to      uint64
		oldest  uint64
		removed int
		first   uint64 // base of the first remaining segment
	}{
		{0, 0, 0, 0},
		{bases[1] - 1, bases[1] - 1, 0, 0},
		{3, bases[1] - 1, 0, 0},
		{bases[1], bases[1], 1, bases[1]},
		{bases[3] + 1, bases[3] + 1, 2, bases[3]},
		{59, 59, len(bases) - 4, bases[len(bases)-1]},
		{1000, 60, 1, 60}, // no records remain
	} {
		removed, err := l.TrimTo(step.to)
		if err != nil || removed != step.removed || l.Oldest() != step.oldest {
			t.Fatalf("trim to %d: %d removed, oldest %d, %v; want %d and %d", step.to, removed, l.Oldest(), err, step.removed, step.oldest)
		}
		if got := d.bases(segmentSuffix); got[0] != step.first {
			t.Fatalf("trim to %d: segments %v", step.to, got)
		}
		if step.oldest > 0 {
			_, err := l.Read(step.oldest-1, 60, 1000, nil)
			if old, ok := errors.AsType[*TooOldError](err); !ok || old.Oldest != step.oldest {
				t.Fatalf("trim to %d: read below: %v", step.to, err)
			}
		}
		checkDense(t, l, step.oldest, 60)
	}
	mustClose(t, l)
	l, _ = mustOpen(t, d.manual())
	if l.Oldest() != 60 || l.Next() != 60 {
		t.Errorf("opened again: from %d to %d, want an empty log at 60", l.Oldest(), l.Next())
	}
	always, _ := mustOpen(t, newDisk(t).config())
	if _, err := always.TrimTo(1); err == nil {
		t.Error("a log with retention of its own is told what to remove")
	}
	if err := always.Reset(1); err == nil {
		t.Error("a log with retention of its own is reset")
	}
}

// A reset log continues at its new base, whether higher or lower. Readers of the old records receive an error.
func TestReset(t *testing.T) {
	d := newDisk(t)
	c := newCommits()
	cfg := d.manual()
	cfg.Committed = c.report
	l, _ := mustOpen(t, cfg)
	fillLog(t, l, c, 40, 100)
	reader := l.NewCursor(5)
	if _, err := reader.Read(40, 100, nil); err != nil {
		t.Fatal(err)
	}
	for _, base := range []uint64{100, 7, 7} {
		if err := l.Reset(base); err != nil {
			t.Fatal(err)
		}
		if l.Next() != base || l.Oldest() != base || l.Durable() != base {
			t.Fatalf("reset to %d: %d to %d, durable to %d", base, l.Oldest(), l.Next(), l.Durable())
		}
		if got := d.bases(segmentSuffix); len(got) != 1 || got[0] != base {
			t.Fatalf("segments %v", got)
		}
		for i := range uint64(30) {
			mustAppend(t, l, batch(base+i, 1, 100))
		}
		checkDense(t, l, base, base+30)
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		reopened, rec := mustOpen(t, d.crash(faultfs.Drop, base).manual())
		if rec.Oldest != base || rec.Next != base+30 || rec.Corruption != nil {
			t.Fatalf("recovery: %+v", rec)
		}
		mustClose(t, reopened)
		_, err := reader.Read(l.Next(), 100, nil)
		if _, ok := errors.AsType[*TooOldError](err); base > 7 && !ok {
			t.Fatalf("reader: %v", err)
		}
	}
	mustClose(t, l)
	if n := d.fs.OpenFiles(); n != 0 {
		t.Errorf("%d files stay open", n)
	}
}

// A full disk prevents a roll, but TrimTo still removes the sealed segments.
func TestTrimToFreesSpaceOnFullDisk(t *testing.T) {
	d := newDisk(t)
	c := newCommits()
	cfg := d.manual()
	cfg.Committed = c.report
	l, _ := mustOpen(t, cfg)
	defer mustClose(t, l)
	fillLog(t, l, c, 40, 200)
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	sealed := len(d.bases(segmentSuffix)) - 1
	d.fs.Inject(faultfs.Fault{Op: faultfs.OpWrite, Times: -1, Err: syscall.ENOSPC})
	// The total includes the background trim that follows a roll, which may remove the segments first.
	removed := func() int { return int(l.Stats().TrimmedSegments) }
	if _, err := l.TrimTo(40); removed() != sealed || !errors.Is(err, ErrDiskFull) || l.Oldest() != 40 {
		t.Errorf("%d of %d segments removed, oldest %d, %v", removed(), sealed, l.Oldest(), err)
	}
	d.fs.Heal()
	if _, err := l.TrimTo(40); removed() != sealed+1 || err != nil {
		t.Errorf("with free space: %d of %d segments removed, %v", removed(), sealed+1, err)
	}
}

// After a power failure or a disk error at any step of a reset, the log opens with a prefix of its records or none, and
// can be reset again.
func TestResetInterrupted(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpRemove, faultfs.OpSyncDir, faultfs.OpOpen, faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpRename} {
		for skip := range 8 {
			for _, with := range []error{syscall.ENOSPC, syscall.EIO} {
				name := fmt.Sprintf("%s %d: %v", op, skip, with)
				d := newDisk(t)
				c := newCommits()
				cfg := d.manual()
				cfg.Committed = c.report
				l, _ := mustOpen(t, cfg)
				fillLog(t, l, c, 40, 100)
				if err := l.Sync(); err != nil {
					t.Fatal(err)
				}
				mustClose(t, l)
				l, _ = mustOpen(t, d.manual())
				d.fs.Inject(faultfs.Fault{Op: op, Skip: skip, Err: with})
				err := l.Reset(500)
				for seed := range uint64(3) {
					reopened, rec := mustOpen(t, d.crash(faultfs.Random, seed).manual())
					if rec.Corruption != nil || rec.Next > 40 && rec.Next != 500 || rec.Oldest != 0 && rec.Oldest != 500 {
						t.Fatalf("%s: power lost: %+v", name, rec)
					}
					checkDense(t, reopened, reopened.Oldest(), reopened.Next())
					if err := reopened.Reset(500); err != nil {
						t.Fatalf("%s: %v", name, err)
					}
					mustAppend(t, reopened, batch(500, 1, 10))
					checkDense(t, reopened, 500, 501)
					mustClose(t, reopened)
				}
				if err != nil && !errors.Is(err, ErrPoisoned) {
					if err := l.Reset(500); err != nil && !errors.Is(err, ErrPoisoned) {
						t.Fatalf("%s: again: %v", name, err)
					}
				}
				d.fs.Heal()
				if l.Err() == nil {
					if l.Next() != 500 { // the fault hit an operation before the reset
						t.Fatalf("%s: next %d, %v", name, l.Next(), err)
					}
					mustAppend(t, l, batch(500, 1, 10))
					checkDense(t, l, 500, 501)
				}
				_ = l.Close()
			}
		}
	}
}

// The name of an empty log's only segment is the only record of its next offset.
func TestSyncMakesAnEmptySegmentDurable(t *testing.T) {
	for _, killed := range []bool{false, true} {
		d := newDisk(t)
		cfg := d.manual()
		cfg.First = 40
		d.fs.Inject(faultfs.Fault{Op: faultfs.OpSyncDir, Name: faultfs.HasSuffix(diskDir), Times: -1, Err: syscall.ENOSPC})
		l, _ := mustOpen(t, cfg)
		if err := l.Sync(); !errors.Is(err, ErrDiskFull) {
			t.Errorf("while the directory cannot be synced: got %v, want ErrDiskFull", err)
		}
		if killed {
			d.fs = d.fs.Clone(1)
			l, _ = mustOpen(t, d.manual())
		}
		d.fs.Heal()
		testkit.Must(t, l.Sync())
		if _, rec := mustOpen(t, d.crash(faultfs.Drop, 1).manual()); rec.Next != cfg.First {
			t.Errorf("killed %t: the log ends at %d after a power failure, want %d", killed, rec.Next, cfg.First)
		}
		before := d.fs.Counts().Of(faultfs.OpSyncDir)
		testkit.Must(t, l.Sync())
		if d.fs.Counts().Of(faultfs.OpSyncDir) != before {
			t.Errorf("killed %t: the directory was synced again", killed)
		}
	}
}

func TestSyncDuringRemovalReportsAClosedLog(t *testing.T) {
	d := newDisk(t)
	l, _ := mustOpen(t, d.manual())
	testkit.Must(t, l.Close())
	l, _ = mustOpen(t, d.manual())
	var first atomic.Bool
	entered, release := d.fs.Hold(faultfs.OpSyncDir, func(string) bool { return !first.Swap(true) })
	defer release()
	result := make(chan error)
	go func() { result <- l.Sync() }()
	<-entered
	testkit.Must(t, errors.Join(l.Close(), Remove(d.fs, diskDir)))
	release()
	if err := <-result; !errors.Is(err, ErrClosed) {
		t.Errorf("got %v, want ErrClosed", err)
	}
}
