package stream

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// Every event follows a compacted record, which must cost neither a file read nor a write.
func TestReadsOfCompactedLogAreBatched(t *testing.T) {
	const count, spacing, maxOperations = 2000, 100, 40
	disk := faultfs.New(1)
	l, _, err := seglog.Open(seglog.Config{FS: disk, Dir: "/log", Fsync: seglog.FsyncManual})
	testkit.Must(t, err)
	defer l.Close()
	event := wire.RecordsOf([]byte("value"))
	event.Meta = event.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte("key")})
	var offsets []uint64
	for range count {
		at := l.Next() + spacing - 1
		offsets = append(offsets, at)
		testkit.Must(t, l.Append([]seglog.Record{
			seglog.CompactedRecord(l.Next(), spacing-1, 1),
			{Kind: seglog.KindEvents, Base: at, Count: 1, TimeMicros: 1, Frame: wire.AppendOffsetFrame(nil, at, event)},
		}))
	}
	s, err := Open(Config{}, func(Hooks) (Log, error) { return Segments(l), nil })
	testkit.Must(t, err)
	defer closeShard(t, s, EndShutdown)
	reads := 0
	checkReads := func(op string) {
		before := reads
		if reads = disk.Counts().Of(faultfs.OpRead); reads-before > maxOperations {
			t.Errorf("%s took %d file reads, want at most %d", op, reads-before, maxOperations)
		}
	}

	if records, _, err := s.Read(t.Context(), ReadOptions{}); err != nil || len(records) != count {
		t.Errorf("Read = %d records, %v; want %d", len(records), err, count)
	}
	checkReads("Read")
	if got, err := s.OffsetOfLast(t.Context(), wire.KeyFilter{}, count/2, s.Mark()); err != nil || got != offsets[count/2] {
		t.Errorf("OffsetOfLast = %d, %v; want %d", got, err, offsets[count/2])
	}
	checkReads("OffsetOfLast")

	sub, err := s.Subscribe(SubscribeOptions{ID: 1, Start: wire.StartAt(0), Offsets: true, Skips: true, Shape: EventShape{Offsets: true}})
	testkit.Must(t, err)
	defer sub.Close()
	const split = 10*spacing + 5
	sub.SplitAt(split)
	var got []uint64
	for range maxOperations {
		p, status := sub.Next(64<<10, 64<<10)
		if status != Ready {
			break
		}
		for b := p.Bytes; len(b) > 0; {
			h, err := wire.ParseHeader(b)
			testkit.Must(t, err)
			e, err := wire.DecodeEvents(h.Flags, b[wire.HeaderLen:][:h.Length])
			if err != nil || e.Skipped != spacing-1 || sub.AfterSplit(&p) != (e.Base >= split) {
				t.Fatalf("frame in a piece up to %d = %+v, %v; want %d skipped offsets and a split at %d", p.Next, e, err, spacing-1, split)
			}
			got, b = append(got, e.Base), b[wire.HeaderLen:][h.Length:]
		}
		sub.Advance(p)
	}
	if checkReads("a subscription"); !slices.Equal(got, offsets) {
		t.Errorf("%d pieces had %d events, want all %d in order", maxOperations, len(got), count)
	}
}

func TestJumpInvalidatesCachedHistory(t *testing.T) {
	s := openFedShard(t, Config{}, newReplicaLog(5), nil)
	before, _ := s.HistoryVersion(0)
	err := s.Jump(s.Mark())
	if after, _ := s.HistoryVersion(0); err != nil || after == before {
		t.Errorf("Jump = history version %d, %v; want a new version", after, err)
	}
}
