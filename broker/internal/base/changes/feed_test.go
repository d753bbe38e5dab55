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
