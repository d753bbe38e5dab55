package budget

import (
	"slices"
	"testing"
)

func TestBudget(t *testing.T) {
	b := &Budget{MaxBytes: 100, MaxRecords: 3}
	if !b.TryAcquire(500) {
		t.Fatal("a record above the limit was not let in alone")
	}
	if b.TryAcquire(1) {
		t.Fatal("a record was let in beside one above the limit")
	}
	b.Release(500, 1)
	if !b.TryAcquire(60) || !b.TryAcquire(40) {
		t.Fatal("100 bytes did not fit 100")
	}
	large := b.Enqueue(90)
	small := b.Enqueue(1)
	if b.TryAcquire(0) {
		t.Error("a record passed those that wait")
	}
	b.Release(40, 1)
	if len(large.Granted)+len(small.Granted) != 0 {
		t.Error("the small one passed the large one")
	}
	b.Release(60, 1)
	if len(large.Granted) != 1 || len(small.Granted) != 1 {
		t.Error("there is room for both, but they still wait")
	}
	third, fourth := b.Enqueue(1), b.Enqueue(1)
	if len(third.Granted) != 0 {
		t.Error("granted before anything was given back")
	}
	b.Cancel(third)
	b.Release(1, 1)
	if len(fourth.Granted) != 1 {
		t.Error("one that gave up holds up the next")
	}
	// Cancelling a request that was already granted releases its capacity.
	fifth := b.Enqueue(1)
	b.Cancel(fourth)
	b.Cancel(fifth)
	if b.bytes != 90 || b.records != 1 || len(b.waiting) != 0 {
		t.Errorf("in use: %d bytes, %d records, %d waiting; want 90, 1, 0", b.bytes, b.records, len(b.waiting))
	}
}

func TestBudgetOrder(t *testing.T) {
	b := &Budget{MaxBytes: 10, MaxRecords: 100}
	b.TryAcquire(10)
	var waiters []*Waiter
	for range 5 {
		waiters = append(waiters, b.Enqueue(4))
	}
	granted := func() []int {
		var n []int
		for i, w := range waiters {
			if w.done {
				n = append(n, i)
			}
		}
		return n
	}
	b.Release(10, 1)
	if got := granted(); !slices.Equal(got, []int{0, 1}) {
		t.Errorf("after 10 bytes: granted %v, want the first two", got)
	}
	b.Release(8, 2)
	if got := granted(); !slices.Equal(got, []int{0, 1, 2, 3}) {
		t.Errorf("after 8 more: granted %v, want the first four", got)
	}
}
