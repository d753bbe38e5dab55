package memory

import (
	"sync"
	"testing"
)

func TestFairShare(t *testing.T) {
	for _, of := range []struct {
		sizes []int64
		total int64
		want  int64
	}{
		{[]int64{10, 10}, 10, 5},
		{[]int64{1, 9, 30}, 20, 10},
		{[]int64{30, 1, 9}, 12, 5},
		{[]int64{100}, 7, 7},
		{[]int64{5, 5, 5}, 0, 0},
	} {
		got := FairShare(of.sizes, of.total)
		left := int64(0)
		for _, n := range of.sizes {
			left += min(n, got)
		}
		if got != of.want || left > of.total {
			t.Errorf("%v of %d: %d, which leaves %d", of.sizes, of.total, got, left)
		}
	}
}

// fakeCache is a cache whose newest block has the given size.
type fakeCache struct {
	budget                *Budget
	size, newest, written int64
	onShrink              func()
}

func (c *fakeCache) Size() (bytes, written int64) { return c.size, c.written }

func (c *fakeCache) Shrink(limit int64, all bool) {
	c.onShrink()
	size := max(limit, c.newest)
	if all && size > limit {
		size = 0
	}
	c.budget.Release(Rings, c.size-min(size, c.size))
	c.size = min(size, c.size)
}

func (b *Budget) addCache(t Tier, size, newest, written int64) *fakeCache {
	c := &fakeCache{b, size, newest, written, func() {}}
	b.Track(t, c)
	b.Charge(Rings, size)
	return c
}

func TestVolatileCachesShrinkLastAndKeepTheirFloor(t *testing.T) {
	b := New(3200, nil)
	volatile, reloadable := b.addCache(Volatile, 1600, 0, 0), b.addCache(Reloadable, 1600, 0, 0)
	if b.Charge(State, 500); volatile.size != 1600 || reloadable.size != 1000 || b.Exhausted() {
		t.Fatalf("volatile %d, reloadable %d", volatile.size, reloadable.size)
	}
	if b.Charge(Ingress, 5000); volatile.size != 320 || reloadable.size != 320 || !b.Exhausted() {
		t.Fatalf("volatile %d, reloadable %d", volatile.size, reloadable.size)
	}
	b.Release(Ingress, 5000)
	if b.Charge(State, 6000); volatile.size != 30 || reloadable.size != 30 {
		t.Fatalf("with stored data above the budget: volatile %d, reloadable %d", volatile.size, reloadable.size)
	}
	if b.Release(State, 6000); b.Exhausted() {
		t.Error("the budget is still exhausted")
	}
}

func TestOldestOfNewestBlocksIsEvictedFirst(t *testing.T) {
	b := New(3200, nil)
	recent, old, latest := b.addCache(Volatile, 1200, 1200, 2), b.addCache(Volatile, 1200, 1200, 1), b.addCache(Volatile, 1200, 1200, 3)
	if old.size != 0 || recent.size != 1200 || latest.size != 1200 {
		t.Fatalf("sizes from oldest to latest: %d, %d, %d", old.size, recent.size, latest.size)
	}
}

func TestChargeDuringPassIsAlsoReclaimed(t *testing.T) {
	b := New(3200, nil)
	c := b.addCache(Volatile, 3200, 0, 0)
	concurrent := sync.OnceFunc(func() { b.Charge(Ingress, 1000) })
	c.onShrink = concurrent
	if b.Charge(Ingress, 100); b.Exhausted() || c.size != 2000 {
		t.Fatalf("usage %v", b.Usage())
	}
}
