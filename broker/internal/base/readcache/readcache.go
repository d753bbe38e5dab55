package readcache

import (
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"felix.dev/felix/broker/internal/base/memory"
)

const (
	// The cache uses at most maxBytes and 1/budgetDivisor of the budget.
	maxBytes, budgetDivisor = 256 << 20, 4
	// itemDivisor keeps one item from displacing more than that part of the cache.
	itemDivisor = 16
	// itemBytes estimates the memory of an item's key and list element.
	itemBytes = 192
	// An item that is not used for one idleTime is removed within another.
	idleTime = time.Minute
)

// Key identifies an item. Owner must be a pointer.
type Key struct {
	Owner any
	Part  int64
}

type item struct {
	value  any
	bytes  int64
	period uint64 // Cache.period at the last use
}

// Cache evicts the least recently used items. It is safe for concurrent use. A nil Cache holds nothing.
type Cache struct {
	budget *memory.Budget

	mu     sync.Mutex // no memory is charged while it is held
	items  *simplelru.LRU[Key, *item]
	bytes  int64
	period uint64      // the number of sweeps so far
	sweep  *time.Timer // nil while the cache is empty
}

// New returns a cache whose memory counts as memory.Rings. The budget may be nil.
func New(budget *memory.Budget) *Cache {
	c := &Cache{budget: budget}
	c.items, _ = simplelru.NewLRU[Key, *item](math.MaxInt, nil) // fails only without a positive size
	budget.Track(memory.Reloadable, c)
	return c
}

func (c *Cache) limit() int64 { return min(maxBytes, c.budget.Limit()/budgetDivisor) }

// Fits reports whether Put would store a value of that size.
func (c *Cache) Fits(bytes int) bool { return c != nil && int64(bytes) <= c.limit()/itemDivisor }

// Get returns the value of a key, or the zero value. All values of the key must have the type V.
func Get[V any](c *Cache, key Key) (value V) {
	if c == nil {
		return value
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if it, ok := c.items.Get(key); ok {
		it.period = c.period
		value, _ = it.value.(V)
	}
	return value
}

// Put adds or replaces the value of a key, unless it is too large.
func (c *Cache) Put(key Key, value any, bytes int) {
	if !c.Fits(bytes) {
		return
	}
	c.change(func() {
		if old, ok := c.items.Peek(key); ok {
			c.bytes -= old.bytes
		}
		added := &item{value, int64(bytes) + itemBytes, c.period}
		c.items.Add(key, added)
		c.bytes += added.bytes
		limit := c.limit()
		c.evictWhile(func(*item) bool { return c.bytes > limit })
	})
}

// Size implements memory.Cache.
func (c *Cache) Size() (bytes, written int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes, math.MinInt64 // it shrinks before the other caches of its tier
}

// Shrink implements memory.Cache.
func (c *Cache) Shrink(limit int64, _ bool) {
	c.change(func() { c.evictWhile(func(*item) bool { return c.bytes > limit }) })
}

func (c *Cache) removeIdle() {
	c.change(func() {
		c.evictWhile(func(it *item) bool { return it.period < c.period })
		c.period, c.sweep = c.period+1, nil
	})
}

// change calls edit under the lock, and then brings the timer and the budget up to date.
func (c *Cache) change(edit func()) {
	c.mu.Lock()
	before := c.bytes
	edit()
	switch {
	case c.bytes > 0 && c.sweep == nil:
		c.sweep = time.AfterFunc(idleTime, c.removeIdle)
	case c.bytes == 0 && c.sweep != nil:
		c.sweep.Stop()
		c.sweep = nil
	}
	grown := c.bytes - before
	c.mu.Unlock()
	c.budget.Charge(memory.Rings, grown)
}

func (c *Cache) evictWhile(evict func(oldest *item) bool) {
	for {
		key, oldest, ok := c.items.GetOldest()
		if !ok || !evict(oldest) {
			return
		}
		c.items.Remove(key)
		c.bytes -= oldest.bytes
	}
}
