package stream

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func importedRecord(base uint64) seglog.Record {
	events := wire.RecordsOf([]byte("a"), []byte("b"))
	frame := append(wire.BeginOffsetFrame(nil, base, 2, len(events.Bytes)), events.Bytes...)
	return seglog.Record{Kind: seglog.KindEvents, Base: base, Count: 2, Frame: frame}
}

func TestImportLeavesGapThatSurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	var log *seglog.Log
	session := func(use func(*Shard)) {
		s, err := Open(Config{}, func(h Hooks) (Log, error) {
			l, _, err := seglog.Open(seglog.Config{Dir: dir, SegmentBytes: 200, Committed: h.Committed})
			log = l
			return Segments(l), err
		})
		testkit.Must(t, err)
		defer func() { testkit.Must(t, errors.Join(s.Close(t.Context(), EndShutdown), s.CloseLog())) }()
		use(s)
	}
	resume := seglog.ResumeOffset(time.Unix(1_800_000_000, 0), 4)
	check := func(s *Shard) {
		for start, want := range map[uint64][]uint64{0: {2, 4, resume + 1}, 4: {resume + 1}, resume: {resume + 1}} {
			sub, err := s.Subscribe(SubscribeOptions{Start: wire.StartAt(start), Offsets: true, Skips: true})
			testkit.Must(t, err)
			if lag := sub.Info().LagRecords; lag != 5-min(start, 4) {
				t.Errorf("lag at %d is %d", start, lag)
			}
			var ends []uint64
			for p, status := sub.Next(1, 4096); status == Ready; p, status = sub.Next(1, 4096) {
				ends = append(ends, p.Next)
				sub.Advance(p)
			}
			sub.Close()
			if diff := cmp.Diff(want, ends); diff != "" {
				t.Errorf("frames from %d: %s", start, diff)
			}
		}
		for _, lost := range []uint64{5, resume - 1} {
			_, err := s.Subscribe(SubscribeOptions{Start: wire.StartAt(lost)})
			if got, ok := errors.AsType[*CursorError](err); !ok || *got != (CursorError{TooOld, lost, resume}) {
				t.Errorf("subscribe at %d: %v", lost, err)
			}
		}
	}
	session(func(s *Shard) {
		if _, err := s.Import(t.Context(), Import{Records: []seglog.Record{importedRecord(2)}}); !errors.Is(err, ErrImportOffset) {
			t.Errorf("import beyond the end: %v", err)
		}
		for range 2 {
			next, err := s.Import(t.Context(), Import{Records: []seglog.Record{importedRecord(0), importedRecord(2)}, SkipTo: resume})
			if err != nil || next != resume {
				t.Fatalf("import ended at %d, want %d: %v", next, resume, err)
			}
		}
		done := make(chan Result, 1)
		s.Publish(&Publish{Records: wire.RecordsOf([]byte("new")), Done: func(r Result) { done <- r }})
		testkit.Must(t, (<-done).Err)
		check(s)
	})
	session(check)

	session(func(s *Shard) {
		log.DiscardBefore(resume)
		log.SetRetention(seglog.Retention{MaxBytes: 1})
		_, err := log.Trim()
		testkit.Must(t, err)
		for from, readable := range map[uint64]bool{3: false, 4: true, 5: false} {
			if records, _, err := s.Read(t.Context(), ReadOptions{From: from}); (len(records) == 1) != readable || (err == nil) != readable {
				t.Errorf("read from %d after the gap was removed: %d records, %v", from, len(records), err)
			}
		}
	})
}
