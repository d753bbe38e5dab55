package changes

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestEveryReaderReceivesEachChange(t *testing.T) {
	var f Feed[int]
	source, fast, slow := f.NewSource(1), f.NewReader(), f.NewReader()
	wantSweep(t, "of the fast reader", fast)
	wantSweep(t, "of the slow reader", slow)
	for range 3 {
		source.Note()
		source.Note()
		wantKeys(t, "after a change", fast, 0, 1)
		wantKeys(t, "without a change", fast, 0)
	}
	f.Note(2)
	wantKeys(t, "of the slow reader", slow, 0, 1, 2)
	f.NoteAll()
	wantSweep(t, "after NoteAll", slow)
}

func TestReadersSeeTheLastOfConcurrentChanges(t *testing.T) {
	const last = 2000
	var f Feed[int]
	var value atomic.Int64
	var finished atomic.Bool
	var readers sync.WaitGroup
	source := f.NewSource(1)
	for range 2 {
		r := f.NewReader()
		readers.Go(func() {
			var seen int64
			for final := false; !final; {
				final = finished.Load()
				if keys, sweep := r.Take(time.Now); sweep || len(keys) > 0 {
					seen = value.Load()
				}
			}
			if seen != last {
				t.Errorf("read after the last change: got %d, want %d", seen, last)
			}
		})
	}
	for range last {
		value.Add(1)
		source.Note()
	}
	finished.Store(true)
	readers.Wait()
}

// A busy subject reports once in each round, on the publish path. That must not cost an insertion for every loop.
func TestSourceSkipsQueuesThatStillHaveItsKey(t *testing.T) {
	var f Feed[string]
	fast, slow := f.NewReader(), f.NewReader()
	fast.Take(time.Now)
	slow.Take(time.Now)
	s := f.NewSource("a")
	s.Note()
	fast.Take(time.Now)
	clear(slow.pending) // reveals a second insertion
	s.Note()
	if got, _ := fast.Take(time.Now); len(got) != 1 {
		t.Errorf("take from the queue that was emptied: got %q, want the key", got)
	}
	if got, _ := slow.Take(time.Now); len(got) != 0 {
		t.Errorf("take from the other queue: got %q, want no second insertion", got)
	}
	s.Note()
	if got, _ := slow.Take(time.Now); len(got) != 1 {
		t.Errorf("take from the other queue after another change: got %q, want the key", got)
	}
}
