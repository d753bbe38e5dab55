package seglog

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
)

func TestConfigureChangesFsyncPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, c := newDisk(t), newCommits()
		cfg := d.config()
		cfg.Committed = c.report
		l, _ := mustOpen(t, cfg)
		configure := func(mode Fsync, every time.Duration) {
			t.Helper()
			cfg.Fsync, cfg.FsyncEvery = mode, every
			if err := l.Configure(cfg); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(committed, durable uint64) {
			t.Helper()
			time.Sleep(2 * time.Second)
			if c.committed() != committed || l.Durable() != durable {
				t.Fatalf("committed %d, durable %d, want %d and %d", c.committed(), l.Durable(), committed, durable)
			}
		}
		configure(FsyncInterval, time.Hour)
		mustAppend(t, l, batch(0, 1, 10))
		expect(1, 0)
		configure(FsyncInterval, time.Second)
		expect(1, 1)
		configure(FsyncInterval, time.Hour)
		mustAppend(t, l, batch(1, 1, 10))
		expect(2, 1)
		configure(FsyncAlways, 0)
		expect(2, 2)
		_, release := d.fs.Hold(faultfs.OpDatasync, nil)
		defer release()
		mustAppend(t, l, batch(2, 1, 10))
		expect(2, 2)
		release()
		expect(3, 3)
		if err := l.Configure(d.manual()); err == nil {
			t.Error("the log entered manual mode")
		}
	})
}

func TestSegmentSizeFollowsSettings(t *testing.T) {
	for _, mode := range []Fsync{FsyncAlways, FsyncManual} {
		cfg := newDisk(t).config()
		cfg.Fsync = mode
		l, _ := mustOpen(t, cfg)
		cfg.SegmentBytes = 1 << 20
		if err := l.Configure(cfg); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			maxBytes int64
			segments int
		}{{0, 1}, {1 << 20, 3}, {0, 3}} {
			l.SetRetention(Retention{MaxBytes: step.maxBytes})
			mustAppend(t, l, batch(l.Next(), 1, 100<<10))
			mustAppend(t, l, batch(l.Next(), 1, 100<<10))
			if got := l.Stats().Segments; got != step.segments {
				t.Errorf("mode %d, limit %d: %d segments, want %d", mode, step.maxBytes, got, step.segments)
			}
		}
	}
}

func TestIdleLogHasNoGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cfg := newCommits(), newDisk(t).config()
		cfg.Committed = c.report
		l, _ := mustOpen(t, cfg)
		for range 3 {
			if l.flusher.running.Load() || l.maintainer.running.Load() {
				t.Fatalf("a goroutine is running at offset %d", l.Next())
			}
			fillLog(t, l, c, l.Next()+50, 200)
			time.Sleep(2 * workerLinger)
		}
	})
}
