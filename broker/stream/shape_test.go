package stream

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
)

// lineShape writes a line for each record whose payload has a prefix, and counts the records that it sees.
type lineShape struct {
	prefix string
	seen   *atomic.Int64
}

func line(r Record) string {
	return fmt.Sprintf("%d %.8s %d %s %s\n", r.Offset, r.Payload, r.TimeMicros, r.Publisher, r.Key)
}

func (s lineShape) Append(dst []byte, f *Frame) ([]byte, error) {
	for r := range f.All() {
		if s.seen.Add(1); strings.HasPrefix(string(r.Payload), s.prefix) {
			dst = append(dst, line(r)...)
		}
	}
	return dst, nil
}

func drainBytes(sub *Subscription) (out []byte) {
	for page := 4096; ; {
		switch p, status := sub.Next(4096, page); status {
		case Ready:
			out = append(out, p.Bytes...)
			sub.Advance(p)
		case Large:
			page = sub.Need()
		case Idle, Ended:
			return out
		}
	}
}

func withAttributes(r wire.Records, publisher, key string) wire.Records {
	r.Meta = r.Meta.Append(r.Count, wire.Attributes{Publisher: []byte(publisher), Keyed: true, Key: []byte(key)})
	return r
}

func publishRecords(t *testing.T, s *Shard, r wire.Records) {
	t.Helper()
	done := make(chan Result, 1)
	s.Publish(&Publish{Records: r, Done: func(r Result) { done <- r }})
	if err := (<-done).Err; err != nil {
		t.Fatal(err)
	}
}

// datedShard returns a shard with 40 records, of which the first half is only in the log. The clock
// steps back at the restart and again later.
func datedShard(t *testing.T) (s *Shard, lines []string) {
	t.Helper()
	var clock atomic.Int64
	dir, cfg := t.TempDir(), Config{Now: func() time.Time { return time.UnixMicro(clock.Load()) }}
	s, closeAll := openSegments(t, dir, cfg)
	for i := range 20 {
		micros := int64(100 + 10*i)
		if clock.Store(micros); i == 10 || i == 15 {
			clock.Store(1)
			micros -= 10
		}
		if i == 10 {
			closeAll()
			s, closeAll = openSegments(t, dir, cfg)
			t.Cleanup(closeAll)
		}
		r, attributes := records("a", "b"), " "
		if i%3 == 0 {
			r, attributes = withAttributes(r, "p", "k"), "p k"
		}
		publishRecords(t, s, r)
		lines = append(lines, fmt.Sprintf("%d a %d %s\n", 2*i, micros, attributes), fmt.Sprintf("%d b %d %s\n", 2*i+1, micros, attributes))
	}
	return s, lines
}

func TestShapeIsEncodedOnce(t *testing.T) {
	s, lines := datedShard(t)
	ring := s.RingBytes()
	for _, start := range []uint64{0, 1, 25} {
		shape := lineShape{seen: new(atomic.Int64)}
		subs := make([]*Subscription, 20)
		for i := range subs {
			subs[i] = subscribe(t, s, SubscribeOptions{ID: uint64(i), Start: at(start), Shape: shape})
		}
		var wg sync.WaitGroup
		for _, sub := range subs {
			wg.Go(func() {
				if got := string(drainBytes(sub)); got != strings.Join(lines[start:], "") {
					t.Errorf("from %d:\n%s", start, got)
				}
			})
		}
		wg.Wait()
		if n := shape.seen.Load(); n != int64(40-start) || s.RingBytes() <= ring {
			t.Errorf("from %d: encoded %d records, %d bytes accounted", start, n, s.RingBytes()-ring)
		}
		for _, sub := range subs {
			sub.Close()
		}
		if s.RingBytes() != ring {
			t.Errorf("%d bytes remain after the last subscription", s.RingBytes()-ring)
		}
	}
}

func TestShapeCacheIsLimited(t *testing.T) {
	const limit = 256 << 10
	s := openShard(t, Config{TailBytes: limit}, nil)
	shape := lineShape{"yes", new(atomic.Int64)}
	sub := subscribe(t, s, SubscribeOptions{ID: 1, Shape: shape})
	subscribe(t, s, SubscribeOptions{ID: 2, Shape: shape})
	for i := range 5000 {
		mustPublish(t, s, []string{"no", "yes"}[i%2])
		if got := drainBytes(sub); bytes.Count(got, []byte("\n")) != i%2 {
			t.Fatalf("record %d: %q", i, got)
		}
		if n := s.shapes.bytes.Load(); n > limit/shapeCacheDivisor {
			t.Fatalf("the cache holds %d bytes", n)
		}
	}
}

// eventLines decodes event frames, which may only have the allowed flags.
func eventLines(t *testing.T, b []byte, allowed wire.Flags) string {
	t.Helper()
	var out strings.Builder
	for len(b) > 0 {
		h, err := wire.ParseHeader(b)
		if err != nil || h.Length > wire.MaxPayload || h.Flags&^(allowed|wire.FlagEvents|wire.FlagEventOffsets) != 0 {
			t.Fatalf("header %+v, error %v", h, err)
		}
		e, err := wire.DecodeEvents(h.Flags, b[wire.HeaderLen:][:h.Length])
		if err != nil {
			t.Fatal(err)
		}
		attributes := e.Records.Meta.Reader(0)
		for i, event := range e.Each() {
			a := attributes.Next()
			if len(e.Records.Meta) == 0 {
				a.TimeMicros, a.Publisher = int64(event.TimeMicros), e.Publisher
			}
			out.WriteString(line(Record{e.Base + uint64(i), event.Payload, a}))
		}
		b = b[wire.HeaderLen+h.Length:]
	}
	return out.String()
}

func TestEventShapesOfJoinedPublishes(t *testing.T) {
	s := openFedShard(t, Config{}, newReplicaLog(0), new(sink))
	if err := s.Feed(0, 9, []wire.Records{withAttributes(records("a"), "p", "k"), records("b"), withAttributes(records("c"), "q", "")}); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		shape Shape
		flags wire.Flags
		want  string
	}{
		{nil, 0, "0 a 0  \n1 b 0  \n2 c 0  \n"},
		{EventShape{Offsets: true, Times: true}, wire.FlagEventTimes, "0 a 9  \n1 b 9  \n2 c 9  \n"},
		{EventShape{Offsets: true, Publishers: true}, wire.FlagEventPublisher, "0 a 0 p \n1 b 0  \n2 c 0 q \n"},
		{EventShape{Metadata: true}, wire.FlagEventMetadata, "0 a 9 p k\n1 b 9  \n2 c 9 q \n"},
	} {
		sub := subscribe(t, s, SubscribeOptions{ID: uint64(i), Start: at(0), Offsets: true, Shape: c.shape})
		if got := eventLines(t, drainBytes(sub), c.flags); got != c.want {
			t.Errorf("%+v: %q, want %q", c.shape, got, c.want)
		}
	}
}

func TestEventShapesFitTheFrameLimit(t *testing.T) {
	largest := bytes.Repeat([]byte("x"), wire.MaxRecord)
	for want, r := range map[string]wire.Records{
		"0 xxxxxxxx 0  \n":                 wire.RecordsOf(largest),
		"0 xxxxxxxx 9  \n1 xxxxxxxx 9  \n": wire.RecordsOf(largest[:100], largest[104:]),
	} {
		for _, shape := range []EventShape{{Metadata: true}, {Offsets: true, Times: true}} {
			b, err := shape.Append(nil, &Frame{TimeMicros: 9, Records: r})
			if got := eventLines(t, b, wire.KnownFlags); err != nil || got != want {
				t.Errorf("%+v: %q, %v, want %q", shape, got, err, want)
			}
		}
	}
}

func TestLargeFrameWithMetadataFromTheLog(t *testing.T) {
	dir := t.TempDir()
	s, closeAll := openSegments(t, dir, Config{})
	publishRecords(t, s, withAttributes(records(strings.Repeat("x", 2*largeFrameBytes)), "p", "k"))
	closeAll()
	s, closeAll = openSegments(t, dir, Config{})
	defer closeAll()
	if got := eventLines(t, drainBytes(subscribe(t, s, from(1, offered(1), 0))), 0); got != "0 xxxxxxxx 0  \n" {
		t.Errorf("delivered %q", got)
	}
	if got, _, err := s.Read(t.Context(), ReadOptions{MaxBytes: 1}); err != nil || len(got) != 1 || string(got[0].Key) != "k" {
		t.Errorf("read %d records, error %v", len(got), err)
	}
}
