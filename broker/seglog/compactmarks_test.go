package seglog

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// copyPage appends a page of src to dst under the copy rule, and reports whether dst had to restart instead.
func copyPage(t *testing.T, dst, src *Log) (restart bool) {
	t.Helper()
	records, _, err := src.RawRecords(dst.Next(), 300, nil)
	if err == nil {
		records, err = RecordsFrom(records, dst.Next())
	}
	if err == nil && len(records) > 0 {
		restart, err = dst.AcceptCopy(src.CompactionMarks(), records[len(records)-1].Next())
	}
	if restart {
		records, err = nil, dst.Reset(0)
	}
	if err != nil {
		t.Fatalf("copy at %d: %v", dst.Next(), err)
	}
	mustAppend(t, dst, records...)
	return restart
}

// Replicas copy from each other, append uncompacted records and compact, in any order.
func TestCopyRuleNeverRevivesKeys(t *testing.T) {
	testkit.Long(t)
	restarts := 0
	for seed := range uint64(60) {
		h := newKeyedHistory(seed, 15)
		var logs [4]*Log
		for i := range logs {
			logs[i], _ = mustOpen(t, newDisk(t).compactConfig())
		}
		var o CompactOptions
		for step := range 120 {
			l := logs[h.rng.IntN(len(logs))]
			switch h.rng.IntN(8) {
			case 0:
				h.extend(t, 2, logs[0])
				o.Point, o.Tombstones = h.next-1, o.Point
			case 1, 2:
				if o.MapBytes, o.MaxPasses = 200, h.rng.IntN(2); l.Next() >= o.Point {
					mustCompact(t, l, o)
				}
			case 3:
				rest, _ := RecordsFrom(slices.Clone(h.records), l.Next())
				mustAppend(t, l, rest[:min(len(rest), 2)]...)
			default:
				if copyPage(t, l, logs[h.rng.IntN(len(logs))]) {
					restarts++
				}
			}
			m := l.CompactionMarks()
			if m.Purged > m.Cleaned {
				t.Fatalf("seed %d, step %d: marks = %+v, want Purged at or below Cleaned", seed, step, m)
			}
			if got, want := tableOf(readKeyed(t, l.NewCursor(0), l.Next(), 4096)), tableOf(h.compacted(0, l.Next(), 0, 0)); m.Complete(l.Next()) && !maps.Equal(got, want) {
				t.Fatalf("seed %d, step %d: marks %+v: replay = %v, want %v", seed, step, m, got, want)
			}
		}
		for i, l := range slices.Backward(logs[:]) {
			for n := 0; l.Next() < h.next; {
				if copyPage(t, l, logs[0]) {
					if n++; n > 1 {
						t.Fatalf("seed %d: replica %d restarted twice from an unchanged source", seed, i)
					}
				}
			}
			o.MaxPasses = 0
			mustCompact(t, l, o)
			h.check(t, fmt.Sprintf("seed %d, replica %d", seed, i), l)
			mustClose(t, l)
		}
	}
	if restarts == 0 {
		t.Error("restarts = 0, want some")
	}
}

func TestCompactionMarksThrough(t *testing.T) {
	before, after := CompactionMarks{Point: 4, Cleaned: 3, Purged: 2, Swept: 1}, CompactionMarks{Point: 8, Cleaned: 7, Purged: 6, Swept: 5}
	if got, want := before.Through(after), (CompactionMarks{Point: 8, Cleaned: 3, Purged: 6, Swept: 1}); got != want {
		t.Errorf("Through = %+v, want %+v", got, want)
	}
}

func TestCompactionMarksOutlastRecordsInReset(t *testing.T) {
	d, _, o := dirtyDisk(t, 1)
	l, _ := mustOpen(t, d.compactConfig())
	mustCompact(t, l, o)
	mustClose(t, l)
	for i, image := range crashImages(t, d, func(l *Log) { _ = l.Reset(0) }) {
		got, rec := mustOpen(t, image.compactConfig())
		want := l.CompactionMarks()
		if rec.Next == 0 {
			want = CompactionMarks{}
			got, _ = mustOpen(t, image.copy().compactConfig())
		}
		if got.CompactionMarks() != want || rec.ReadOnly != nil {
			t.Fatalf("image %d up to %d: marks = %+v, %v; want %+v", i, rec.Next, got.CompactionMarks(), rec.ReadOnly, want)
		}
	}
}

func TestCorruptCompactionMarks(t *testing.T) {
	d, h, o := dirtyDisk(t, 1)
	l, _ := mustOpen(t, d.compactConfig())
	mustCompact(t, l, o)
	mustClose(t, l)
	d.flip(filepath.Join(diskDir, compactionName), 39, 0)
	checkRecovery(t, "one corrupt copy", d, h, o)
	d.flip(filepath.Join(diskDir, compactionName), compactionMarksLen+39, 0)
	report, _ := Inspect(d.fs, diskDir)
	l, rec := mustOpen(t, d.compactConfig())
	if mustClose(t, l); rec.Corruption == nil || report.Verdict != VerdictRefused {
		t.Errorf("two corrupt copies: corruption = %v, verdict = %s; want an error and refused", rec.Corruption, report.Verdict)
	}
	if err := Remove(d.fs, diskDir); err != nil {
		t.Errorf("remove: %v", err)
	}
}

func TestGoldenCompactedLog(t *testing.T) {
	d, h := newDisk(t), &keyedHistory{}
	cfg := d.compactConfig()
	cfg.Now = func() time.Time { return time.UnixMicro(1_700_000_000_000_000) }
	l, _ := mustOpen(t, cfg)
	events := wire.RecordsOf([]byte("a1"), []byte("b1"), []byte("c1"), nil, []byte("a2"), nil, []byte("a3"))
	for i, value := range events.All() {
		events.Meta = events.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte{"abccada"[i]}, Null: len(value) == 0})
	}
	h.add(t, Record{Kind: KindEvents, Count: events.Count, TimeMicros: 9, Frame: wire.AppendOffsetFrame(nil, 0, events)}, l)
	o := CompactOptions{Point: 6, Tombstones: 4}
	mustCompact(t, l, o)
	mustClose(t, l)
	for _, name := range []string{segmentName(0), compactionName, spareStateName, segmentName(FeatureCompacted.base())} {
		got, golden := []byte(hex.Dump(d.read(filepath.Join(diskDir, name)))), filepath.Join(goldenDir(compactedVersion), name+".hex")
		if *update {
			_ = os.MkdirAll(filepath.Dir(golden), dirPerm)
			mustWrite(t, golden, got)
		}
		if want := mustRead(t, golden); !bytes.Equal(got, want) {
			t.Errorf("%s =\n%s\nwant\n%s", name, got, want)
		}
	}
	checkRecovery(t, "golden files", d, h, o)
}

func FuzzCompactionMarks(f *testing.F) {
	f.Add(encodeCompactionMarks(CompactionMarks{Point: 4, Cleaned: 3, Purged: 2, Swept: 1}, testIncarnation))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := parseCompactionMarks(b, testIncarnation); err == nil && !bytes.Contains(b, encodeCompactionMarks(m, testIncarnation)[:compactionMarksLen]) {
			t.Fatalf("parse %x = %+v, which the input does not contain", b, m)
		}
	})
}

func TestPassReusesSpareState(t *testing.T) {
	d, _, o := dirtyDisk(t, 1)
	l, _ := mustOpen(t, d.compactConfig())
	testkit.Must(t, l.Require(FeatureCompacted))
	mustSeal(t, l)
	d.fs.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: faultfs.HasSuffix(spareStateName + ".tmp")})
	if _, err := l.Compact(t.Context(), o); err != nil {
		t.Errorf("compact after SaveState: got %v, want no second write of %s", err, spareStateName)
	}
}

func TestInspectAcceptsReceipt(t *testing.T) {
	d := goldenLog(t)
	d.write(filepath.Join(diskDir, ReceiptName), []byte("{}"))
	if report, err := Inspect(d.fs, diskDir); err != nil || len(report.Notes) > 0 {
		t.Errorf("inspect: got the notes %q and %v, want none", report.Notes, err)
	}
}
