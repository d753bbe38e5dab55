package timeindex

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// testLog has one timestamp for each offset. A removed record has a negative one.
type testLog struct {
	index              Index
	times              []int64
	oldest             uint64
	recordBytes, reads int
}

func (l *testLog) read(p *Page) (uint64, int, error) {
	l.reads++
	first := p.From &^ 1 // batches have two records
	batch := l.times[first:min(int(first)+2, len(l.times))]
	if first%4 == 0 || !p.Skip(slices.Max(batch)) {
		for i, time := range batch {
			p.Add(first+uint64(i), time)
		}
	}
	return first + uint64(len(batch)), l.recordBytes * len(batch), nil
}

// check compares a search with a scan, and returns the number of pages that it read.
func (l *testLog) check(t *testing.T, target int64) int {
	t.Helper()
	var want Match
	for o := l.oldest; o < uint64(len(l.times)); o++ {
		if time := l.times[o]; time >= max(target, 0) && (!want.Found || target == Highest && time > want.Time) {
			want = Match{true, o, time}
		}
	}
	for l.reads = 0; l.reads <= 4*len(l.times); {
		got, done, err := l.index.Step(target, l.oldest, uint64(len(l.times)), l.read)
		if err != nil || done && got != want || len(l.index.spans) > maxSpans {
			t.Fatalf("search for %d: got %+v, %v and %d spans, want %+v", target, got, err, len(l.index.spans), want)
		}
		if done {
			return l.reads
		}
	}
	t.Fatalf("search for %d: got no result after %d pages, want %+v", target, l.reads, want)
	return 0
}

func TestSearchMatchesScanUnderAppendsTrimsAndCompaction(t *testing.T) {
	for seed := range uint64(60) {
		t.Log("seed", seed)
		rng, l := rand.New(rand.NewPCG(seed, 0)), testLog{recordBytes: PageBytes >> (seed % 8)}
		for range 400 {
			switch target := rng.Int64N(int64(len(l.times)) + 50); rng.IntN(8) {
			case 0:
				l.oldest = min(l.oldest+rng.Uint64N(3), uint64(len(l.times)))
			case 1:
				if len(l.times) > 0 {
					l.times[slices.Index(l.times, slices.Max(l.times))] = -1
				}
			case 2:
				l.check(t, Highest)
			case 3:
				l.check(t, target)
			case 4: // an abandoned search
				_, _, _ = l.index.Step(target, l.oldest, uint64(len(l.times)), l.read)
			default:
				l.times = append(l.times, target)
			}
		}
	}
}

func TestRepeatedSearchesOfALargeLogReadLittle(t *testing.T) {
	const pages = 4 * maxSpans
	l := testLog{recordBytes: PageBytes / 2}
	for i := range int64(2 * pages) {
		l.times = append(l.times, i)
	}
	l.check(t, Highest)
	for target := int64(Highest); target < 3*pages; target += 301 {
		if got, want := l.check(t, target), 3*pages/maxSpans; got > want {
			t.Errorf("search for %d: read %d pages, want at most %d", target, got, want)
		}
	}
}
