package wal

import "felix.dev/felix/broker/internal/base/memory"

// cache stores the newest entries of a store in memory. It is guarded by Entries.mu.
type cache struct {
	entries []Entry // a suffix of the store's entries
	bytes   int64
	limit   int64
	account memory.Account
}

// entryOverhead is the memory in bytes that a cached entry uses in addition to Data and Ext.
const entryOverhead = 112

// chargeStep is the granularity at which buffers are charged to the memory budget.
const chargeStep = 16 << 10

func cachedSize(e *Entry) int64 { return entryOverhead + int64(len(e.Data)+len(e.Ext)) }

// get returns the cached entry at index. last is the store's last index.
func (c *cache) get(index, last uint64) (Entry, bool) {
	back := last - index
	if n := uint64(len(c.entries)); back < n {
		return c.entries[n-1-back], true
	}
	return Entry{}, false
}

func (c *cache) add(entries []Entry) {
	for i := range entries {
		c.bytes += cachedSize(&entries[i])
	}
	c.entries = append(c.entries, entries...)
	c.shrink()
}

func (c *cache) shrink() {
	n := 0
	for n < len(c.entries) && c.bytes > c.limit {
		c.bytes -= cachedSize(&c.entries[n])
		n++
	}
	c.drop(n)
}

// drop evicts the first n entries. It clears them, because the backing array lives until the slice is next reallocated.
func (c *cache) drop(n int) {
	clear(c.entries[:n])
	c.entries = c.entries[n:]
	if len(c.entries) == 0 {
		c.entries = nil
	}
	c.account.Set(c.bytes)
}

func (c *cache) removeFrom(index, last uint64) {
	n := len(c.entries)
	for n > 0 && last-uint64(len(c.entries)-n) >= index {
		n--
		c.bytes -= cachedSize(&c.entries[n])
	}
	clear(c.entries[n:])
	c.entries = c.entries[:n]
	c.account.Set(c.bytes)
}

func (c *cache) removeTo(index, last uint64) {
	n := 0
	for n < len(c.entries) && last-uint64(len(c.entries)-1-n) < index {
		c.bytes -= cachedSize(&c.entries[n])
		n++
	}
	c.drop(n)
}

// shareCacheLocked divides Config.CacheBytes equally among the stores.
func (l *Log) shareCacheLocked() {
	if len(l.stores) == 0 {
		return
	}
	limit := max(l.cfg.CacheBytes, 0) / int64(len(l.stores))
	for _, e := range l.stores {
		e.mu.Lock()
		e.cache.limit = limit
		e.cache.shrink()
		e.mu.Unlock()
	}
}

// dropCache frees the cache of a removed store.
func (e *Entries) dropCache() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cache.account.Clear()
	e.cache = cache{}
}
