package ttlcache

import (
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// Cache stores the most recently used values until they expire.
type Cache[K comparable, V any] struct {
	lru      simplelru.LRUCache[K, entry[V]] // an interface, so that importers do not compile the LRU again
	disabled bool
}

type entry[V any] struct {
	value     V
	expiresAt time.Time
}

// New returns a cache of at most size entries. If size is not positive, the cache stores nothing.
func New[K comparable, V any](size int) *Cache[K, V] {
	lru, _ := simplelru.NewLRU[K, entry[V]](max(size, 1), nil) // fails only for a size below 1
	return &Cache[K, V]{lru: lru, disabled: size < 1}
}

// Get returns the value for key, unless it is missing or has expired. It removes an expired entry.
func (c *Cache[K, V]) Get(key K, now time.Time) (value V, ok bool) {
	if e, ok := c.lru.Get(key); ok && now.Before(e.expiresAt) {
		return e.value, true
	}
	c.lru.Remove(key)
	return value, false
}

// Put stores a value with the given expiry time. If the cache is full, it evicts the least recently used entry.
func (c *Cache[K, V]) Put(key K, value V, until time.Time) {
	if !c.disabled {
		c.lru.Add(key, entry[V]{value, until})
	}
}

// Remove deletes the entry for key, if any.
func (c *Cache[K, V]) Remove(key K) { c.lru.Remove(key) }

// Len returns the number of entries, including expired ones that have not been evicted.
func (c *Cache[K, V]) Len() int { return c.lru.Len() }
