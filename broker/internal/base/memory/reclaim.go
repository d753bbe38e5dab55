package memory

import (
	"slices"
	"sync"
	"sync/atomic"

	"felix.dev/felix/internal/base/heap"
)

// reclaimSlack makes a pass free 1/reclaimSlack of the budget more than necessary, so that passes are infrequent.
const reclaimSlack = 32

// maxPasses limits the consecutive passes of one caller.
const maxPasses = 8

// A Reclaimer tries to free at least the given number of bytes, and releases them from the budget.
//
// It runs on the goroutine of any caller of Charge or Reserve, which may hold locks. It must therefore not block, and
// must use TryLock for any lock that is held while memory is charged.
type Reclaimer func(bytes int64)

type reclaimers struct {
	running atomic.Bool
	// stuckAt is the total after the last pass if that pass ended above reclaimLimit, and otherwise 0.
	stuckAt atomic.Int64

	mu   sync.Mutex
	list []*registration // sorted by purpose, descending; replaced, never modified
}

type registration struct {
	purpose Purpose
	reclaim Reclaimer
}

// Register adds a reclaimer of memory charged for p. Reclaimers run before caches shrink, in descending order of
// purpose. A pass that has already begun may still call the reclaimer after remove has returned.
func (b *Budget) Register(p Purpose, reclaim Reclaimer) (remove func()) {
	if b == nil {
		return func() {}
	}
	r, added := &b.reclaimers, &registration{p, reclaim}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(slices.Clone(r.list), added)
	slices.SortStableFunc(r.list, func(x, y *registration) int { return int(y.purpose) - int(x.purpose) })
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.list = slices.DeleteFunc(slices.Clone(r.list), func(x *registration) bool { return x == added })
	}
}

// reclaimLimit returns the total above which memory is reclaimed. The memory outside the budget absorbs some heap
// fragmentation, and caches make room for the rest. Fragmentation alone never causes a refusal.
func (b *Budget) reclaimLimit() int64 {
	return b.Limit() - min(max(heap.Fragmentation.Load()-b.Limit()/16, 0), b.Limit()/2)
}

// reclaim runs the reclaimers until the total is below reclaimLimit. It returns at once if another pass is running,
// or if the last pass failed and the total has hardly changed since.
func (b *Budget) reclaim(total int64) {
	r, limit, slack := &b.reclaimers, b.reclaimLimit(), b.Limit()/reclaimSlack
	if stuck := r.stuckAt.Load(); stuck != 0 && max(total-stuck, stuck-total) < slack || !r.running.CompareAndSwap(false, true) {
		return
	}
	defer r.running.Store(false)
	// Memory that was charged during a pass must not make the budget appear exhausted, nor must evicted data
	// that a reader still references, so repeat while anything changes.
	for range maxPasses {
		before := total
		shrank := b.runPass(limit - slack)
		if total = b.total.Load(); total <= limit || total == before && !shrank {
			break
		}
	}
	if total <= limit {
		total = 0
	}
	r.stuckAt.Store(total)
}

// runPass frees memory down to target, and reports whether any cache shrank.
func (b *Budget) runPass(target int64) (shrank bool) {
	b.reclaimers.mu.Lock()
	list := b.reclaimers.list
	b.reclaimers.mu.Unlock()
	free := func(reclaim Reclaimer) {
		if excess := b.total.Load() - target; excess > 0 {
			reclaim(excess)
		}
	}
	for t := range numTiers + 1 { // evicting from a cache can give the reclaimers more to free, so they run after each tier
		for _, x := range list {
			free(x.reclaim)
		}
		if t < numTiers {
			free(func(bytes int64) { shrank = b.tiers[t].shrink(bytes, b.floor(t)) || shrank })
		}
	}
	return shrank
}
