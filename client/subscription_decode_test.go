package client

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/framebuf"
)

// script is a stream of frames.
type script struct{ b []byte }

func (s *script) events(e wire.Events, records ...string) *script {
	var p [][]byte
	for _, r := range records {
		p = append(p, []byte(r))
	}
	e.Records = wire.RecordsOf(p...)
	s.b = wire.AppendEvents(s.b, &e)
	return s
}

func (s *script) at(base uint64, records ...string) *script {
	return s.events(wire.Events{HasOffsets: true, Base: base}, records...)
}

func (s *script) skip(base, skipped uint64, records ...string) *script {
	return s.events(wire.Events{HasOffsets: true, Base: base, HasSkipped: true, Skipped: skipped}, records...)
}

func (s *script) message(m wire.Message) *script {
	s.b = wire.AppendMessage(s.b, m)
	return s
}

// buffered returns a buffer that contains the whole script.
func (s *script) buffered(t testing.TB) *framebuf.Buffer {
	f := framebuf.New(bytes.NewReader(s.b))
	var err error
	for err == nil {
		err = f.Fill()
	}
	is(t, err, io.ErrUnexpectedEOF) // the frames have not been consumed
	return f
}

// run decodes everything and describes what came out, one line for each event, gap, end and error.
func (s *script) run(d *decoder, limit int) []string {
	var out []string
	f := framebuf.New(bytes.NewReader(s.b))
	gap := func(from, to uint64) { out = append(out, fmt.Sprintf("gap %d-%d", from, to)) }
	for {
		events, end, err := d.decode(nil, f, limit, gap)
		for _, e := range events {
			line := string(e.Payload)
			if e.HasOffset {
				line = fmt.Sprintf("%d:%s", e.Offset, e.Payload)
			}
			if e.Skipped > 0 {
				line += fmt.Sprintf(" skipped=%d", e.Skipped)
			}
			if e.Gap > 0 {
				line += fmt.Sprintf(" gap=%d", e.Gap)
			}
			out = append(out, line)
		}
		switch {
		case len(events) > limit:
			return append(out, "too many at once")
		case len(events) > 0:
			continue
		case err != nil:
			return append(out, "error "+err.Error())
		case end != nil:
			return append(out, fmt.Sprintf("end %+v", *end))
		}
		if f.Fill() != nil {
			return out
		}
	}
}

func TestDecode(t *testing.T) {
	offset := uint64(10)
	protocol := "error felix: protocol error, event stream: "
	tests := []struct {
		name string
		dec  decoder
		in   *script
		want []string
	}{
		{"one by one", decoder{hasExpected: true}, new(script).at(0, "a").at(1, "b"), []string{"0:a", "1:b"}},
		{"batches", decoder{hasExpected: true}, new(script).at(0, "a", "b", "c").at(3, "d"), []string{"0:a", "1:b", "2:c", "3:d"}},
		{"empty payload", decoder{hasExpected: true}, new(script).at(0, "", ""), []string{"0:", "1:"}},
		{"first offset not known", decoder{}, new(script).at(7, "a").at(8, "b"), []string{"7:a", "8:b"}},
		{"without offsets", decoder{}, new(script).events(wire.Events{}, "a", "b"), []string{"a", "b"}},
		{"skip explains", decoder{hasExpected: true}, new(script).at(0, "a").skip(3, 2, "b", "c"), []string{"0:a", "3:b skipped=2", "4:c"}},
		{"began at a hidden record", decoder{hasExpected: true, expected: 10}, new(script).skip(11, 1, "a"), []string{"11:a skipped=1"}},
		{"began inside of hidden records", decoder{hasExpected: true, expected: 10}, new(script).skip(12, 5, "a"), []string{"12:a skipped=5"}},
		{"gap", decoder{hasExpected: true}, new(script).at(0, "a").at(5, "b", "c"), []string{"gap 1-5", "0:a", "5:b gap=4", "6:c"}},
		{"gap and skip", decoder{hasExpected: true}, new(script).at(0, "a").skip(5, 1, "b"), []string{"gap 1-4", "0:a", "5:b skipped=1 gap=3"}},
		{"repeat", decoder{hasExpected: true}, new(script).at(0, "a", "b").at(1, "b"), []string{"0:a", "1:b", protocol + "duplicate offset 1, expected 2"}},
		{"backwards", decoder{hasExpected: true, expected: 9}, new(script).at(3, "a"), []string{protocol + "duplicate offset 3, expected 9"}},
		{
			"offsets vanish",
			decoder{hasExpected: true},
			new(script).at(0, "a").events(wire.Events{}, "b"),
			[]string{"0:a", protocol + "expected offset 1, got events without offsets"},
		},
		{"legacy", decoder{id: 4, hasExpected: true}, new(script).events(wire.Events{Legacy: true, SubscriptionID: 4, HasOffsets: true}, "a"), []string{"0:a"}},
		{
			"legacy of another",
			decoder{id: 4, hasExpected: true},
			new(script).events(wire.Events{Legacy: true, SubscriptionID: 5, HasOffsets: true}, "a"),
			[]string{protocol + "events of subscription 5 on the stream of subscription 4"},
		},
		{
			"JSON events",
			decoder{hasExpected: true, expected: 10},
			new(script).
				message(&wire.EventJSON{TenantID: "t", Namespace: "n", Stream: "s", Payload: []byte("a"), Offset: &offset}).
				message(&wire.EventBatchJSON{TenantID: "t", Namespace: "n", Stream: "s", Records: wire.RecordsOf([]byte("b"), []byte("c")), BaseOffset: new(uint64(11))}).
				at(13, "d"),
			[]string{"10:a", "11:b", "12:c", "13:d"},
		},
		{
			"lag notice after events",
			decoder{id: 4, hasExpected: true},
			new(script).at(0, "a").message(&wire.SubscriptionLagged{SubscriptionID: 4, ResumeFrom: 1}),
			[]string{"0:a", "end {seal:<nil> lagged:true resumeFrom:1 addr:}"},
		},
		{
			"moved",
			decoder{id: 4, hasExpected: true},
			new(script).message(&wire.ShardMoved{SubscriptionID: 4, ResumeFrom: &offset, Addr: "b:1"}),
			[]string{"end {seal:<nil> lagged:false resumeFrom:10 addr:b:1}"},
		},
		{
			"notice of another",
			decoder{id: 4, hasExpected: true},
			new(script).message(&wire.SubscriptionLagged{SubscriptionID: 5}),
			[]string{protocol + "end of subscription 5 on the stream of subscription 4"},
		},
		{"other message", decoder{hasExpected: true}, new(script).message(&wire.OK{}), []string{protocol + `unexpected message "ok" on an event stream`}},
		{"times", decoder{hasExpected: true}, &script{b: wire.AppendEvents(nil, &wire.Events{
			HasOffsets: true, HasTimes: true, Records: wire.Records{Count: 1, Bytes: wire.AppendTimedRecord(nil, 1, []byte("a"))},
		})}, []string{protocol + "event frame has timestamps, which were not negotiated"}},
	}
	for _, tt := range tests {
		for _, limit := range []int{1, 2, 1000} {
			t.Run(fmt.Sprintf("%s/%d", tt.name, limit), func(t *testing.T) {
				d := tt.dec
				got := tt.in.run(&d, limit)
				// A gap is reported when its frame is decoded, which can be before or after earlier events are returned.
				if diff := cmp.Diff(gapsFirst(tt.want), gapsFirst(got)); diff != "" {
					t.Errorf("decoded (-want +got):\n%s", diff)
				}
			})
		}
	}
}

func gapsFirst(lines []string) []string {
	var gaps, rest []string
	for _, l := range lines {
		if strings.HasPrefix(l, "gap ") {
			gaps = append(gaps, l)
		} else {
			rest = append(rest, l)
		}
	}
	return append(gaps, rest...)
}

// The fast path of a subscription must not allocate for each event.
func TestDecodeAllocates(t *testing.T) {
	s := new(script)
	const frames = 500
	for i := range frames {
		s.at(uint64(2*i), "0123456789", "0123456789")
	}
	filled, f := s.buffered(t), new(framebuf.Buffer)
	events := make([]Event, 0, maxBatchEvents)
	gap := func(uint64, uint64) {}
	allocs := testing.AllocsPerRun(20, func() {
		*f = *filled
		d := decoder{hasExpected: true}
		var err error
		if events, _, err = d.decode(events[:0], f, maxBatchEvents, gap); err != nil || len(events) != 2*frames {
			t.Fatalf("decoded %d events, error %v", len(events), err)
		}
	})
	if allocs > 1 {
		t.Errorf("%v allocations for %d events, want at most 1", allocs, 2*frames)
	}
}

func BenchmarkDecode(b *testing.B) {
	s := new(script)
	const frames = 100
	for i := range frames {
		s.at(uint64(i), string(make([]byte, 256)))
	}
	filled, f := s.buffered(b), new(framebuf.Buffer)
	events := make([]Event, 0, maxBatchEvents)
	b.ReportAllocs()
	b.SetBytes(int64(len(s.b)))
	for b.Loop() {
		*f = *filled
		d := decoder{hasExpected: true}
		events, _, _ = d.decode(events[:0], f, maxBatchEvents, nil)
	}
}
