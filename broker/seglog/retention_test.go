package seglog

import (
	"testing"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
)

func TestRetentionStopsAtFirstUnexpiredRecord(t *testing.T) {
	d := newDisk(t)
	now := time.Unix(1_700_000_000, 0)
	cfg := d.config()
	cfg.MaxAge, cfg.Fsync, cfg.FsyncEvery, cfg.Now = time.Hour, FsyncInterval, time.Hour, func() time.Time { return now }
	l, _ := mustOpen(t, cfg)
	for _, minutes := range []time.Duration{90, 80, 20, 70} { // the clock stepped back
		r := batch(l.Next(), 2, 10)
		r.TimeMicros = now.Add(-minutes * time.Minute).UnixMicro()
		mustAppend(t, l, r)
	}
	files := d.fs.OpenFiles()
	if _, again, err := l.AdvanceOldest(2); err != nil || !again || l.Oldest() != 2 {
		t.Fatalf("committed up to 2: oldest %d, again %v, %v", l.Oldest(), again, err)
	}
	for range 2 {
		if wait, _, err := l.AdvanceOldest(8); err != nil || wait != 40*time.Minute || l.Oldest() != 4 {
			t.Fatalf("oldest %d, wait %v, %v", l.Oldest(), wait, err)
		}
		d.fs.Inject(faultfs.Fault{Op: faultfs.OpRead}) // an idle check must not read
	}
	d.fs.Heal()
	if got := d.fs.OpenFiles(); got != files {
		t.Errorf("%d open files, %d before", got, files)
	}
	checkDense(t, l, 4, 8)
}

// A log copied from another broker has no state snapshots.
func TestRetentionTrimsCopiedLog(t *testing.T) {
	d := newDisk(t)
	l, _ := mustOpen(t, d.manual())
	for l.Next() < 10 {
		mustAppend(t, l, batch(l.Next(), 1, 600))
	}
	mustClose(t, l)
	cfg := d.config()
	cfg.MaxBytes = 3 << 10
	cfg.SnapshotState, cfg.RestoreState = func() []byte { return nil }, func([]byte) error { return nil }
	l, _ = mustOpen(t, cfg)
	if _, _, err := l.AdvanceOldest(10); err != nil {
		t.Fatal(err)
	}
	if err := l.RollTrimmed(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Trim(); err != nil || l.Stats().Bytes > cfg.MaxBytes {
		t.Errorf("%d bytes, %v", l.Stats().Bytes, err)
	}
	checkDense(t, l, 6, 10)
}

// Rolling a partly expired segment would let the size limit remove its unexpired records.
func TestRetentionKeepsOversizedActiveSegment(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	cfg := newDisk(t).config()
	cfg.SegmentBytes, cfg.Now = 1<<20, func() time.Time { return now }
	l, _ := mustOpen(t, cfg)
	for _, age := range []time.Duration{2 * time.Hour, 0, 0} {
		r := batch(l.Next(), 1, 8<<10)
		r.TimeMicros = now.Add(-age).UnixMicro()
		mustAppend(t, l, r)
	}
	l.SetRetention(Retention{MaxBytes: 10 << 10, MaxAge: time.Hour})
	if _, _, err := l.AdvanceOldest(3); err != nil {
		t.Fatal(err)
	}
	if err := l.RollTrimmed(); err != nil {
		t.Fatal(err)
	}
	if n, err := l.Trim(); err != nil || n != 0 || l.Oldest() != 1 {
		t.Errorf("removed %d segments, oldest offset %d, %v", n, l.Oldest(), err)
	}
	checkDense(t, l, 1, 3)
}

func TestRetentionRollsBusyReplicaOnceAMinute(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	cfg := newDisk(t).manual()
	cfg.SegmentBytes, cfg.Now = 1<<20, func() time.Time { return now }
	l, _ := mustOpen(t, cfg)
	l.SetRetention(Retention{MaxAge: time.Second})
	rolls := 0
	for range 36 {
		mustAppend(t, l, batch(l.Next(), 1, 10))
		mustAppend(t, l, batch(l.Next(), 1, 10))
		before := l.active.Load()
		if _, err := l.TrimTo(l.Next() - 1); err != nil {
			t.Fatal(err)
		}
		if l.active.Load() != before {
			rolls++
		}
		now = now.Add(5 * time.Second)
	}
	if rolls != 3 {
		t.Errorf("%d rolls in three minutes, want 3", rolls)
	}
}
