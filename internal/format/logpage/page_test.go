package logpage

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func sample() []seglog.Record {
	events := wire.RecordsOf([]byte("a"), []byte("bc"))
	frame := append(wire.BeginOffsetFrame(nil, 7, 2, len(events.Bytes)), events.Bytes...)
	return []seglog.Record{
		{Kind: seglog.KindEvents, Base: 7, Count: 2, TimeMicros: 1, HasProducer: true, Producer: 3, Sequence: 4, Frame: frame},
		{Kind: seglog.KindGenerationStart, Base: 9, Count: 1, TimeMicros: 2, Frame: []byte("term")},
		seglog.GapRecord(10, seglog.MinGapEnd, 3),
	}
}

func TestRoundTrip(t *testing.T) {
	got, err := Parse(Append(nil, sample()...))
	testkit.Must(t, err)
	if diff := cmp.Diff(sample(), got, cmpopts.EquateEmpty()); diff != "" {
		t.Error(diff)
	}
}

func TestParseRejectsInvalidRecords(t *testing.T) {
	for name, change := range map[string]func([]seglog.Record){
		"not contiguous":     func(r []seglog.Record) { r[2].Base++ },
		"unknown kind":       func(r []seglog.Record) { r[1].Kind = 99 },
		"short gap":          func(r []seglog.Record) { r[2].Count = 1 },
		"wrong event length": func(r []seglog.Record) { r[0].Frame[wire.OffsetFrameOverhead+3]++ },
		"no frame":           func(r []seglog.Record) { r[0].Frame = nil },
	} {
		records := sample()
		change(records)
		if _, err := Parse(Append(nil, records...)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func FuzzParse(f *testing.F) {
	page := Append(nil, sample()...)
	f.Add(Append(nil, storedSample(f, 1000)...))
	for n := range len(page) + 1 {
		f.Add(page[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		Describe(b)
		if records, err := Parse(b); err == nil && !bytes.Equal(Append(nil, records...), b) {
			t.Errorf("page %x does not round-trip", b)
		}
	})
}
