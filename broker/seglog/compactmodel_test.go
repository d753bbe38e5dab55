package seglog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
)

// keyedEvent is an event of a keyedHistory. An empty key means none.
type keyedEvent struct {
	offset uint64
	key    string
	null   bool
	rest   string // the payload, times and other metadata
}

// keyedHistory is the model of a compacted log: everything that was ever appended.
type keyedHistory struct {
	rng       *rand.Rand
	keys      int
	valueSize int
	next      uint64
	records   []Record
	events    []keyedEvent
}

func newKeyedHistory(seed uint64, keys int) *keyedHistory {
	return &keyedHistory{rng: rand.New(rand.NewPCG(seed, 0)), keys: keys, valueSize: 80}
}

// extend adds n random records and appends them to the logs.
func (h *keyedHistory) extend(t testing.TB, n int, logs ...*Log) {
	t.Helper()
	for range n {
		r := h.randomRecord()
		h.add(t, r, logs...)
	}
}

func (h *keyedHistory) add(t testing.TB, r Record, logs ...*Log) {
	t.Helper()
	h.next, h.records = r.Next(), append(h.records, r)
	if plain, _ := r.Expand(); r.Kind == KindEvents {
		h.events = append(h.events, decodeKeyed(t, plain.Frame, Times{}.Set(0, r.TimeMicros))...)
	}
	for _, l := range logs {
		mustAppend(t, l, r)
	}
}

func (h *keyedHistory) randomRecord() Record {
	r := batch(h.next, 1+h.rng.IntN(8), 10)
	switch h.rng.IntN(40) {
	case 0:
		return generation(h.next)
	case 1:
		return r
	}
	events := wire.Records{Count: r.Count, Meta: wire.Metadata{}.Append(0, wire.Attributes{Publisher: fmt.Append(nil, "publisher", h.next)})}
	for offset := r.Base; offset < r.Next(); offset++ {
		a, value := wire.Attributes{Null: h.rng.IntN(4) == 0, HasProducerTime: true, ProducerTime: int64(offset)}, []byte(nil)
		if h.rng.IntN(30) > 0 {
			a.Keyed, a.Key = true, fmt.Append(nil, "key", h.rng.IntN(h.keys))
		}
		if !a.Null && h.rng.IntN(10) > 0 { // an empty value is not a tombstone
			value = payload(offset, h.valueSize)
		}
		events.Bytes, events.Meta = wire.AppendRecord(events.Bytes, value), events.Meta.Append(1, a)
	}
	if r.Frame = wire.AppendOffsetFrame(nil, r.Base, events); h.rng.IntN(3) == 0 {
		r = withProducer(r, 7, r.Base)
	}
	if h.rng.IntN(4) == 0 {
		r = r.Compress()
	}
	return r
}

// compacted returns the events in [from, to) that survive a compaction.
func (h *keyedHistory) compacted(from, to, point, tombstones uint64) []keyedEvent {
	latest := map[string]uint64{}
	for _, e := range h.events {
		if e.offset < point {
			latest[e.key] = e.offset
		}
	}
	return slices.DeleteFunc(slices.Clone(h.events), func(e keyedEvent) bool {
		return e.offset < from || e.offset >= to || e.key != "" && (e.offset < latest[e.key] || e.null && e.offset < tombstones)
	})
}

// check verifies that a complete log is as its marks describe, and that replaying it yields the model's table.
func (h *keyedHistory) check(t testing.TB, op string, l *Log) {
	t.Helper()
	m, from, to := l.CompactionMarks(), l.Oldest(), l.Next()
	got := readKeyed(t, l.NewCursor(from), to, 700)
	checkSubset(t, fmt.Sprintf("%s: marks %+v: the log lacks", op, m), h.compacted(from, to, m.Point, m.Purged), got)
	checkSubset(t, fmt.Sprintf("%s: marks %+v: the log still has", op, m), got, h.compacted(from, to, m.Cleaned, m.Swept))
	if got, want := tableOf(got), tableOf(h.compacted(from, to, 0, 0)); !maps.Equal(got, want) {
		t.Fatalf("%s: marks %+v: replay = %v, want %v", op, m, got, want)
	}
}

func checkSubset(t testing.TB, problem string, part, whole []keyedEvent) {
	t.Helper()
	for _, e := range part {
		i := slices.Index(whole, e)
		if i < 0 {
			t.Fatalf("%s %+v", problem, e)
		}
		whole = whole[i+1:]
	}
}

// tableOf returns the offset of each key's value.
func tableOf(events []keyedEvent) map[string]uint64 {
	table := map[string]uint64{}
	for _, e := range events {
		if table[e.key] = e.offset; e.null {
			delete(table, e.key)
		}
	}
	return table
}

func decodeKeyed(t testing.TB, frames []byte, times Times) (out []keyedEvent) {
	for len(frames) > 0 {
		info, _ := wire.PeekOffsetFrame(frames)
		events, err := wire.FrameRecords(frames[:info.Size])
		if err != nil {
			t.Errorf("decode a frame: %v", err)
			break
		}
		attributes := events.Meta.Reader(times.At(info.Base))
		for i, value := range events.All() {
			a := attributes.Next()
			out = append(out, keyedEvent{info.Base + uint64(i), string(a.Key), a.Null, fmt.Sprintf("%d %d %s %s", a.TimeMicros, a.ProducerTime, a.Publisher, value)})
		}
		frames = frames[info.Size:]
	}
	return out
}

func readKeyed(t testing.TB, c *Cursor, limit uint64, pageBytes int) (out []keyedEvent) {
	t.Helper()
	var buf []byte
	for c.WithTimes = true; c.Offset() < limit; {
		at := c.Offset()
		p, err := c.Read(limit, pageBytes, buf)
		if err != nil || p.Next <= at || p.Next > limit || p.First != at+p.Skipped {
			t.Fatalf("read [%d, %d) = first %d, skipped %d, next %d, %v; want progress", at, limit, p.First, p.Skipped, p.Next, err)
		}
		events := decodeKeyed(t, p.Frames, p.Times)
		if !c.AcrossCompacted && uint64(len(events)) != p.Next-p.First {
			t.Fatalf("read at %d = %d events in [%d, %d), want contiguous offsets", at, len(events), p.First, p.Next)
		}
		out, buf = append(out, events...), p.Frames
	}
	return out
}

// compactConfig returns the configuration of a replica's log with state snapshots.
func (d *disk) compactConfig() Config {
	cfg := d.config()
	cfg.Fsync, cfg.SegmentBytes = FsyncManual, 2<<10
	cfg.RestoreState, cfg.SnapshotState = func([]byte) error { return nil }, func() []byte { return []byte("state") }
	return cfg
}

func mustSeal(t testing.TB, l *Log) {
	t.Helper()
	if err := l.SaveState(); err != nil {
		t.Fatalf("save state: %v", err)
	}
}

func mustCompact(t testing.TB, l *Log, o CompactOptions) CompactProgress {
	t.Helper()
	mustSeal(t, l)
	p, err := l.Compact(t.Context(), o)
	if m := l.CompactionMarks(); err != nil || o.MaxPasses == 0 && !m.Settled(o.Point, o.Tombstones) {
		t.Fatalf("compact to %d and %d = marks %+v, %v; want settled marks", o.Point, o.Tombstones, m, err)
	}
	return p
}
