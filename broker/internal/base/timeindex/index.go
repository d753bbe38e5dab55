package timeindex

import (
	"math"
	"slices"
)

const (
	// PageBytes is the amount that a ReadFunc should read. Adjacent spans are merged up to this size.
	PageBytes = 256 << 10
	// Highest is the target that selects the first record with the highest timestamp. Negative timestamps never match.
	Highest = -1
	// maxSpans limits an index to 32 KiB, including the spare capacity of its slice.
	maxSpans = 1000
)

// Match is the result of a search.
type Match struct {
	Found  bool
	Offset uint64
	Time   int64
}

// Page summarizes the records that a ReadFunc reads.
type Page struct {
	// From and End are the offsets to read. End is exclusive.
	From, End uint64

	target, highest int64
	match           Match
}

// Add notes a record. Offsets must ascend, and those outside the page are ignored.
func (p *Page) Add(offset uint64, time int64) {
	if offset < p.From || offset >= p.End {
		return
	}
	if p.highest = max(p.highest, time); time >= p.target && !p.match.Found {
		p.match = Match{true, offset, time}
	}
}

// Skip notes a batch by its highest timestamp. If it returns false, the caller must add the batch's records instead.
func (p *Page) Skip(highest int64) bool {
	if highest >= p.target && !p.match.Found {
		return false
	}
	p.highest = max(p.highest, highest)
	return true
}

// ReadFunc passes all records from p.From up to next to p, and returns their stored size. next must exceed p.From.
type ReadFunc func(p *Page) (next uint64, bytes int, err error)

// span covers the offsets from the previous span's end up to its own.
type span struct {
	end     uint64
	highest int64 // no record has a higher timestamp
	bytes   int64
}

// Index belongs to one log. The zero value is ready for use.
type Index struct {
	oldest uint64 // the start of the first span
	spans  []span
}

// End returns the offset after the last indexed record.
func (x *Index) End() uint64 {
	if len(x.spans) == 0 {
		return x.oldest
	}
	return x.spans[len(x.spans)-1].end
}

// Extend indexes one more page of the records from offset oldest up to end. done is true if there was none.
func (x *Index) Extend(oldest, end uint64, read ReadFunc) (bytes int, done bool, err error) {
	x.startAt(oldest)
	p := Page{From: x.End(), End: end, target: math.MaxInt64, highest: math.MinInt64}
	if p.From >= end {
		return 0, true, nil
	}
	next, bytes, err := read(&p)
	if err == nil {
		x.insert(len(x.spans), span{min(next, end), p.highest, int64(bytes)})
	}
	return bytes, false, err
}

// startAt moves the start of the index. A restart can lower it, which adds unknown records to the first span.
func (x *Index) startAt(oldest uint64) {
	if oldest < x.oldest && len(x.spans) > 0 {
		x.spans[0].highest = math.MaxInt64
	}
	x.oldest, x.spans = oldest, slices.DeleteFunc(x.spans, func(s span) bool { return s.end <= oldest })
}

// Step advances the search for the first record from offset oldest up to end whose timestamp is at least target. It reads
// at most one page. Repeat it until done is true.
func (x *Index) Step(target int64, oldest, end uint64, read ReadFunc) (m Match, done bool, err error) {
	x.startAt(oldest)
	if target == Highest {
		target = x.highestBefore(oldest, end)
	}
	p, i := Page{From: oldest, End: end, target: target, highest: math.MinInt64}, 0
	for ; i < len(x.spans) && x.spans[i].highest < target; i++ {
		p.From = x.spans[i].end
	}
	if p.From >= end {
		return Match{}, true, nil
	}
	if i < len(x.spans) {
		p.End = min(end, x.spans[i].end)
	}
	next, bytes, err := read(&p)
	if err != nil {
		return Match{}, false, err
	}
	x.insert(i, span{min(next, p.End), p.highest, int64(bytes)})
	return p.match, p.match.Found, nil
}

// highestBefore returns an upper limit of at least 0 for the timestamps from offset from up to end.
func (x *Index) highestBefore(from, end uint64) (highest int64) {
	for _, s := range x.spans {
		if from < end {
			from, highest = s.end, max(highest, s.highest)
		}
	}
	if from < end {
		return math.MaxInt64
	}
	return highest
}

// insert replaces the start of span i with s, or appends s. It then merges the smallest pair of spans if necessary, but
// never across the end of s, where the search continues.
func (x *Index) insert(i int, s span) {
	if i < len(x.spans) && x.spans[i].end == s.end {
		x.spans[i] = s
	} else if x.spans = slices.Insert(x.spans, i, s); i+1 < len(x.spans) {
		x.spans[i+1].bytes = max(x.spans[i+1].bytes-s.bytes, 0)
	}
	at, least := 0, int64(math.MaxInt64)
	for j := range len(x.spans) - 1 {
		if bytes := x.spans[j].bytes + x.spans[j+1].bytes; bytes < least && j != i {
			at, least = j, bytes
		}
	}
	if least <= PageBytes || len(x.spans) > maxSpans {
		a, b := x.spans[at], x.spans[at+1]
		x.spans = slices.Replace(x.spans, at, at+2, span{b.end, max(a.highest, b.highest), least})
	}
}
