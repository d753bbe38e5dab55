package readcache

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
)

func TestCacheStaysWithinItsShareAndEmptiesWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = 1 << 20, 10 << 10
		budget, owner := memory.New(budgetDivisor*limit, nil), new(int)
		c := New(budget)
		has := func(part int64) bool { return Get[bool](c, Key{owner, part}) }
		for part := range int64(1000) {
			c.Put(Key{owner, part}, true, size)
			has(0)
		}
		if used := budget.Used(memory.Rings); used > limit || used < limit-2*size || !has(0) || has(1) || !has(999) {
			t.Errorf("overfill: got %d bytes and items 0, 1, 999: %t, %t, %t; want about %d, and all but item 1", used, has(0), has(1), has(999), limit)
		}
		if c.Put(Key{owner, -1}, true, limit/itemDivisor+1); has(-1) {
			t.Error("put an oversized item: got it stored, want it ignored")
		}
		for range 4 {
			time.Sleep(idleTime / 2)
			has(0)
		}
		time.Sleep(time.Second)
		if got, want := budget.Used(memory.Rings), int64(size+itemBytes); got != want {
			t.Errorf("use one item: got %d bytes, want %d", got, want)
		}
		time.Sleep(2 * idleTime)
		if used, _ := c.Size(); used != 0 || budget.Used(memory.Rings) != 0 {
			t.Errorf("stay idle: got %d bytes, want 0", used)
		}
	})
}

func TestBudgetShrinksTheCache(t *testing.T) {
	const limit = 4 << 20
	budget, owner := memory.New(limit, nil), new(int)
	c := New(budget)
	defer c.Shrink(0, true)
	for part := range int64(100) {
		c.Put(Key{owner, part}, true, 10<<10)
	}
	budget.Charge(memory.Ingress, limit*85/100)
	if used := budget.Usage(); used.Total() > limit {
		t.Errorf("charge other memory: got %d bytes in total, want at most %d", used.Total(), limit)
	}
}
