package pglog

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// A page groups records into ordered runs of limited size, and preserves skipped offsets.
func TestPageRuns(t *testing.T) {
	p := &page{}
	for i := range uint64(150) {
		if i == 70 {
			continue
		}
		p.add(i, wire.Attributes{TimeMicros: int64(i)}, []byte{byte(i)})
	}
	p.add(150, wire.Attributes{}, make([]byte, runBytes))
	var got []string
	for i := range p.runs {
		got = append(got, fmt.Sprintf("%d+%d", p.runs[i].base, p.runs[i].records.Count))
		if _, err := wire.ParseRecords(p.runs[i].records.Count, p.runs[i].records.Bytes); err != nil {
			t.Error(err)
		}
	}
	if want := "[0+64 64+6 71+64 135+15 150+1]"; fmt.Sprint(got) != want || p.to != 151 || p.records != 150 {
		t.Errorf("got %v, to %d, %d records; want %s", got, p.to, p.records, want)
	}
}

// cachedLog returns a log whose pages are all cached, with no records at offsets 70 and 71.
func cachedLog(upTo uint64) *Log {
	l := &Log{db: &database{pages: newPageCache(1 << 20)}}
	l.publisher.l = l
	l.publisher.closed = true // a cache miss fails immediately
	p := &page{from: 0}
	for i := range upTo {
		if i != 70 && i != 71 {
			p.add(i, wire.Attributes{}, fmt.Appendf(nil, "%d", i))
		}
	}
	p.to = upTo
	l.db.pages.put(pageKey{l, 0}, p)
	return l
}

// From any start offset, a reader receives each record below its limit once, in frames within its size limit.
func TestReaderSplitsFrames(t *testing.T) {
	const upTo = 200
	l := cachedLog(upTo)
	for _, begin := range []uint64{0, 1, 63, 64, 65, 70, 71, 72, 199} {
		for _, limit := range []uint64{begin + 1, 72, 128, upTo} {
			if limit <= begin {
				continue
			}
			for _, maxBytes := range []int{1, 500, 1 << 20} {
				r := history{l}.Reader(begin)
				at := begin
				for at < limit {
					p, err := r.Read(limit, maxBytes, nil)
					if err != nil || p.Next <= at {
						t.Fatalf("from %d below %d: at %d: %+v %v", begin, limit, at, p.Next, err)
					}
					at = checkFrames(t, p, at, limit)
				}
				if at != limit {
					t.Fatalf("from %d below %d: ended at %d", begin, limit, at)
				}
			}
		}
	}
}

// checkFrames verifies a page that starts at the given offset, and returns its end offset.
func checkFrames(t *testing.T, p seglog.Page, at, limit uint64) uint64 {
	t.Helper()
	for b := p.Frames; len(b) > 0; {
		f, err := wire.PeekOffsetFrame(b)
		if err != nil {
			t.Fatal(err)
		}
		records, err := wire.ParseRecords(f.Count, b[wire.OffsetFrameOverhead:f.Size])
		if err != nil {
			t.Fatal(err)
		}
		for at < f.Base {
			if at != 70 && at != 71 {
				t.Fatalf("offset %d is missing", at)
			}
			at++
		}
		for _, payload := range records.All() {
			if string(payload) != fmt.Sprint(at) || at >= limit {
				t.Fatalf("offset %d has %q", at, payload)
			}
			at++
		}
		b = b[f.Size:]
	}
	for ; at < p.Next; at++ {
		if at != 70 && at != 71 {
			t.Fatalf("offset %d was passed over", at)
		}
	}
	return p.Next
}

// A large frame is returned only when the caller's limit allows it. A read of trimmed offsets returns a TooOldError.
func TestReaderLargeFrameAndTrimmedOffset(t *testing.T) {
	l := &Log{db: &database{pages: newPageCache(1 << 20)}}
	l.publisher.closed = true
	large := bytes.Repeat([]byte{1}, maxUnreservedFrame+1)
	p := &page{}
	p.add(0, wire.Attributes{}, large)
	l.db.pages.put(pageKey{l, 0}, p)
	r := history{l}.Reader(0)
	got, err := r.Read(1, 100, nil)
	if err != nil || got.Need <= len(large) || got.Next != 0 || len(got.Frames) != 0 {
		t.Fatalf("%+v %v", got, err)
	}
	if got, err = r.Read(1, got.Need, nil); err != nil || len(got.Frames) != got.Need+wire.OffsetFrameOverhead+4+len(large) || got.Next != 1 {
		t.Errorf("%d bytes, next %d: %v", len(got.Frames), got.Next, err)
	}
	l.oldest.Store(1)
	var old *seglog.TooOldError
	if _, err := (history{l}).Reader(0).Read(1, 100, nil); !errors.As(err, &old) || old.Oldest != 1 {
		t.Errorf("got %v", err)
	}
}

// The cache respects its size limit, and evict removes all pages of a log.
func TestCache(t *testing.T) {
	c := newPageCache(100)
	l := &Log{}
	for i := range uint64(10) {
		p := &page{}
		p.add(i*pageRows, wire.Attributes{}, make([]byte, 30))
		c.put(pageKey{l, i * pageRows}, p)
	}
	if c.bytes > 100 || len(c.pages) != 3 || c.find(pageKey{l, 9 * pageRows}, 9*pageRows) == nil || c.find(pageKey{l, 0}, 0) != nil {
		t.Errorf("%d bytes, %d pages", c.bytes, len(c.pages))
	}
	c.evict(l)
	if c.bytes != 0 || len(c.pages)+len(c.order) != 0 {
		t.Errorf("%d bytes, %d pages", c.bytes, len(c.pages))
	}
}
