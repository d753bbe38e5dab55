package seglog

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
)

// Segments are prefilled in steps that grow with their size. Small logs are not prefilled, and sealed segments release
// their unused space.
func TestPrefill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		cfg := d.config()
		cfg.SegmentBytes, cfg.Prefill = 64<<10, true
		cfg.prefill = prefillSizes{startAt: 2 << 10, min: 4 << 10, max: 16 << 10, chunk: 1 << 10}
		l, _ := mustOpen(t, cfg)
		ahead := func() int64 {
			synctest.Wait()
			w := l.active.Load()
			size, err := w.file.Size()
			if err != nil {
				t.Fatal(err)
			}
			return size - w.seg.end.Load()
		}
		rolls := 0
		for base := uint64(0); rolls < 3; {
			mustAppend(t, l, batch(l.Next(), 1, 200))
			got, used := ahead(), l.active.Load().seg.end.Load()
			if now := l.active.Load().seg.base; now != base {
				rolls++
				base = now
				if got < 15<<10 {
					t.Errorf("roll %d: the new segment has %d bytes ahead", rolls, got)
				}
			}
			switch {
			case used < cfg.prefill.startAt && rolls == 0 && got != 0:
				t.Fatalf("%d bytes ahead of %d used", got, used)
			case used < cfg.prefill.startAt && rolls == 0, used > cfg.SegmentBytes-1<<10:
			case got < cfg.prefill.min/2-300 && used+got < cfg.SegmentBytes, got > cfg.prefill.max+cfg.prefill.chunk:
				t.Fatalf("%d bytes ahead of %d used", got, used)
			}
		}
		checkDense(t, l, 0, l.Next())
		for _, base := range d.bases(segmentSuffix)[:rolls] {
			b := d.read(d.path(base, segmentSuffix))
			if b[len(b)-1] == 0 {
				t.Errorf("segment %d ends in zeros", base)
			}
		}
		mustClose(t, l)
		entries, err := d.fs.ReadDir(diskDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".tmp") {
				t.Errorf("%s is left", e.Name())
			}
		}
	})
}

func TestBulkAppendsAreNotPrefilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newDisk(t).config()
		cfg.SegmentBytes, cfg.Prefill, cfg.prefill = 4*bulkAppendBytes, true, testPrefill
		l, _ := mustOpen(t, cfg)
		for i, size := range []int{2 * bulkAppendBytes, 200, 2 * bulkAppendBytes} {
			mustAppend(t, l, batch(l.Next(), 1, size))
			synctest.Wait()
			if ahead := l.active.Load().prefill.bytesAhead(); ahead > 0 {
				t.Errorf("append %d of %d bytes left %d bytes preallocated", i, size, ahead)
			}
		}
		for range 8 {
			mustAppend(t, l, batch(l.Next(), 1, 200))
		}
		if synctest.Wait(); l.active.Load().prefill.bytesAhead() == 0 {
			t.Error("preallocation did not resume for small appends")
		}
		checkDense(t, l, 0, l.Next())
		mustClose(t, l)
	})
}

func TestIntervalSyncsAreNotPrefilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newDisk(t).config()
		cfg.SegmentBytes, cfg.Fsync, cfg.Prefill, cfg.prefill = 64<<10, FsyncInterval, true, testPrefill
		l, _ := mustOpen(t, cfg)
		for range 8 {
			mustAppend(t, l, batch(l.Next(), 1, 200))
		}
		if synctest.Wait(); l.active.Load().prefill.bytesAhead() > 0 {
			t.Error("the log wrote zeros, although no append waits for a sync")
		}
		mustClose(t, l)
	})
}

// When prefilling fails on a full disk, it backs off, and appends that fit still succeed.
func TestPrefillBacksOffOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		c := newCommits()
		cfg := d.config()
		cfg.SegmentBytes, cfg.Prefill, cfg.prefill, cfg.Committed = 64<<10, true, testPrefill, c.report
		l, _ := mustOpen(t, cfg)
		// Only the prefill writes fail. Each writes one chunk.
		entered := 0
		d.fs.Inject(faultfs.Fault{
			Op: faultfs.OpWrite, Times: -1, Err: syscall.ENOSPC,
			Name: func(name string) bool {
				if strings.HasSuffix(name, segmentSuffix) { // the maintenance handle; the writer's has the file's temporary name
					entered++
					return true
				}
				return false
			},
		})
		for range 100 {
			mustAppend(t, l, batch(l.Next(), 1, 100))
			synctest.Wait()
		}
		if entered != 1 {
			t.Errorf("%d attempts to fill, want 1", entered)
		}
		d.fs.Heal()
		time.Sleep(prefillRetryDelay)
		mustAppend(t, l, batch(l.Next(), 1, 100))
		synctest.Wait()
		if got := l.active.Load().prefill.bytesAhead(); got < testPrefill.min {
			t.Errorf("%d bytes ahead once there is room", got)
		}
		if err := c.wait(101); err != nil {
			t.Error(err)
		}
		mustClose(t, l)
	})
}

// A prefill flush also covers the records in the file, so its failure poisons the log.
func TestFailedPrefillFlushPoisons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		c := newCommits()
		cfg := d.config()
		cfg.SegmentBytes, cfg.Prefill, cfg.prefill, cfg.Committed = 64<<10, true, testPrefill, c.report
		l, _ := mustOpen(t, cfg)
		d.fs.Inject(faultfs.Fault{Op: faultfs.OpDatasync, Name: faultfs.HasSuffix(segmentSuffix)})
		var err error
		for range 100 {
			if err = l.Append([]Record{batch(l.Next(), 1, 100)}); err != nil {
				break
			}
			synctest.Wait()
		}
		if !errors.Is(err, ErrPoisoned) || !errors.Is(c.wait(1000), ErrPoisoned) {
			t.Errorf("append: %v", err)
		}
		if err := l.Close(); !errors.Is(err, ErrPoisoned) {
			t.Errorf("close: %v", err)
		}
	})
}
