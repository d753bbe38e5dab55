package seglog

import (
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/internal/base/timeindex"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestSummariesOfAppendsHideNoMatch(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	l, _ := mustOpen(t, Config{FS: faultfs.New(1), Dir: "/log", Fsync: FsyncManual, NoteTimestamps: true})
	var index timeindex.Index
	var times []int64
	skip := func(p *timeindex.Page) (uint64, int, error) {
		next, bytes, ok := l.SkipAppended(p)
		if !ok {
			t.Fatalf("SkipAppended(%d): got no summary, want one", p.From)
		}
		return next, bytes, nil
	}
	for offset := range uint64(60) {
		millis := int64(offset) + rng.Int64N(20)
		r, records := Record{Kind: KindEvents, Base: offset, Count: 1}, wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, make([]byte, 100<<10))}
		if rng.IntN(2) == 0 {
			r.TimeMicros = millis * 1000
		} else {
			records.Meta = records.Meta.Append(1, wire.Attributes{HasProducerTime: true, ProducerTime: millis})
		}
		if r.Frame = wire.AppendOffsetFrame(nil, offset, records); rng.IntN(2) == 0 {
			r = r.Compress()
		}
		mustAppend(t, l, r)
		if times = append(times, millis); rng.IntN(3) == 0 {
			_, _, err := index.Extend(0, offset, skip) // the committed mark lags behind the log
			testkit.Must(t, err)
		}
	}
	read := func(p *timeindex.Page) (uint64, int, error) {
		p.Add(p.From, times[p.From])
		return p.From + 1, timeindex.PageBytes, nil
	}
	for _, target := range times {
		x, want := timeindex.Decode(index.Encode(index.End())), slices.IndexFunc(times, func(at int64) bool { return at >= target })
		var got timeindex.Match
		for done := false; !done; {
			got, done, _ = x.Step(target, 0, l.Next(), read) // read never fails
		}
		if !got.Found || got.Offset != uint64(want) {
			t.Errorf("search for %d: got %+v, want offset %d", target, got, want)
		}
	}
	testkit.Must(t, l.Reset(0))
	if next, _, _ := l.SkipAppended(&timeindex.Page{From: 59}); next != 0 {
		t.Errorf("SkipAppended after a reset: got a summary up to %d, want none", next)
	}
}
