package changes

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type taker interface {
	Take(clock func() time.Time) (keys []int, sweep bool)
}

func wantKeys(t *testing.T, when string, q taker, second int64, want ...int) {
	t.Helper()
	got, sweep := q.Take(func() time.Time { return time.Unix(second, 0) })
	if slices.Sort(got); sweep || !slices.Equal(got, want) {
		t.Errorf("Take %s: got %v with sweep %t, want %v without", when, got, sweep, want)
	}
}

func wantSweep(t *testing.T, when string, q taker) {
	t.Helper()
	if got, sweep := q.Take(time.Now); !sweep || len(got) > 0 {
		t.Errorf("Take %s: got %v with sweep %t, want only a sweep", when, got, sweep)
	}
}

func TestQueueReturnsAddedAndDueKeysOnce(t *testing.T) {
	var q Queue[int]
	wantSweep(t, "at first", &q)
	for key, second := range []int64{30, 10, 20, 40} {
		q.AddAt(key, time.Unix(second, 0))
	}
	q.AddAt(0, time.Unix(5, 0))
	q.AddAt(1, time.Unix(50, 0))
	q.Add(3)
	q.Add(3)
	wantKeys(t, "before any time", &q, 4, 3)
	wantKeys(t, "at the earlier of two times", &q, 10, 0, 1)
	q.Add(2)
	wantKeys(t, "of a key that is added and due", &q, 20, 2)
	wantKeys(t, "after every key was taken", &q, 100)
}

func TestQueueSweeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[int]
		q.Add(1)
		wantSweep(t, "at first", &q)
		q.AddAt(1, time.Unix(1, 0))
		q.AddAll()
		wantSweep(t, "after AddAll", &q)
		time.Sleep(SweepInterval - time.Second)
		wantKeys(t, "between sweeps", &q, 1)
		time.Sleep(time.Second)
		wantSweep(t, "after the interval", &q)
		for key := range 2 * maxPending {
			q.Add(key)
		}
		if len(q.pending) > 0 {
			t.Errorf("add %d keys: got %d stored, want 0", 2*maxPending, len(q.pending))
		}
		wantSweep(t, "after too many keys", &q)
	})
}
