package memory

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// Tier classifies a Cache by the cost of shrinking it. Lower tiers shrink first.
type Tier uint8

const (
	// Derived data can be computed again from other memory.
	Derived Tier = iota
	// Reloadable data can be read again from a disk, a database or another broker.
	Reloadable
	// Volatile data is lost when it is evicted.
	Volatile

	numTiers
)

// floorPercent is the part of the budget that the caches of each tier keep together. See Budget.floor.
var floorPercent = [numTiers]int64{Derived: 5, Reloadable: 10, Volatile: 10}

// floor returns the bytes that the caches of a tier keep together. The floors take a quarter of the budget, and shrink
// to a tenth of their size as stored data fills that quarter.
func (b *Budget) floor(t Tier) int64 {
	u := b.Usage()
	return percent(max(4*min(b.Limit()-u.Stored(), b.Limit()/4), b.Limit()/10), floorPercent[t])
}

// A Cache is memory that the budget can shrink. Its methods follow the rules of a Reclaimer.
type Cache interface {
	// Size returns the bytes in the cache and the time of its last write, in any unit that its tier shares.
	Size() (bytes, written int64)
	// Shrink evicts the oldest data down to limit bytes. It keeps the newest block unless all is set.
	Shrink(limit int64, all bool)
}

type cacheSet struct {
	mu     sync.Mutex
	caches map[Cache]uint64 // order of registration, which makes eviction deterministic
	added  uint64
}

// Track lets the budget shrink c, which charges its own memory. The caches of a tier shrink to equal shares.
func (b *Budget) Track(t Tier, c Cache) {
	if b != nil {
		b.tiers[t].add(c)
	}
}

func (s *cacheSet) add(c Cache) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.caches == nil {
		s.caches = make(map[Cache]uint64)
	}
	s.added++
	s.caches[c] = s.added
}

// Untrack undoes Track. A pass that has already begun may still call c.
func (b *Budget) Untrack(t Tier, c Cache) {
	if b != nil {
		b.tiers[t].remove(c)
	}
}

func (s *cacheSet) remove(c Cache) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.caches, c)
}

// shrink frees the given number of bytes from the largest caches, but leaves them floor bytes in total. It
// reports whether any cache shrank.
func (s *cacheSet) shrink(bytes, floor int64) bool {
	s.mu.Lock()
	caches := maps.Clone(s.caches)
	s.mu.Unlock()
	type entry struct {
		Cache
		size, written int64
		order         uint64
	}
	entries, sizes, total := make([]entry, 0, len(caches)), make([]int64, 0, len(caches)), int64(0)
	for c, order := range caches {
		size, written := c.Size()
		entries, sizes, total = append(entries, entry{c, size, written, order}), append(sizes, size), total+size
	}
	target := max(total-bytes, floor)
	if total <= target {
		return false
	}
	before := total
	share := FairShare(sizes, target)
	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.size <= share })
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.written, b.written), cmp.Compare(a.order, b.order)) })
	shrink := func(e *entry, all bool) {
		e.Shrink(share, all)
		size, _ := e.Size()
		total, e.size = total-e.size+size, size
	}
	for i := range entries {
		shrink(&entries[i], false)
	}
	// Subscribers may not have read the newest blocks yet. Evict the oldest of them first, and never the latest.
	for i := 0; i < len(entries)-1 && total > target; i++ {
		shrink(&entries[i], true)
	}
	return total < before
}

// FairShare returns the largest per-item limit such that sizes, each capped at that limit, add up to at most total.
func FairShare(sizes []int64, total int64) int64 {
	sorted := slices.Sorted(slices.Values(sizes))
	for i, n := range sorted {
		share := total / int64(len(sorted)-i)
		if n > share {
			return share
		}
		total -= n
	}
	return total
}
