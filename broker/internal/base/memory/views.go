package memory

import (
	"context"
	"sync/atomic"
)

// maxViewReads limits the pages that views read at once to fill themselves.
const maxViewReads = 16

// Views use at most maxViewBytes and 1/viewDivisor of the budget. They shrink by 1/viewHeadroom of that limit at once.
const maxViewBytes, viewDivisor, viewHeadroom = 128 << 20, 4, 8

// TrackView is like Track for a cache of the latest record of each key. Such caches are Reloadable, and also share a
// limit of their own, because their size depends on the number of keys.
func (b *Budget) TrackView(c Cache) {
	if b != nil {
		b.Track(Reloadable, c)
		b.views.add(c)
	}
}

// UntrackView undoes TrackView.
func (b *Budget) UntrackView(c Cache) {
	if b != nil {
		b.Untrack(Reloadable, c)
		b.views.remove(c)
	}
}

// ChargeViews is like Charge for the memory of views, which counts as Rings. It shrinks the largest views if their limit
// is exceeded.
func (b *Budget) ChargeViews(n int64) {
	if b == nil || n == 0 {
		return
	}
	if total, limit := b.viewTotals.Bytes.Add(n), min(maxViewBytes, b.Limit()/viewDivisor); n > 0 && total > limit && !b.viewTotals.shrinking.Swap(true) {
		b.views.shrink(total-limit+limit/viewHeadroom, 0)
		b.viewTotals.shrinking.Store(false)
	}
	b.Charge(Rings, n)
}

// ViewTotals describes all views of a broker. Many misses mean that the views lack memory.
type ViewTotals struct {
	Bytes  atomic.Int64  // the total of ChargeViews
	Fills  atomic.Uint64 // scans that loaded records for all subscriptions of a view
	Misses atomic.Uint64 // rounds that read the shard themselves, and so may have sent superseded records

	shrinking atomic.Bool
	reads     chan struct{} // has an element for each call of Read in progress
}

// Read calls read once fewer than maxViewReads other calls are running, unless ctx ends first.
func (t *ViewTotals) Read(ctx context.Context, read func() error) error {
	if t.reads == nil {
		return read()
	}
	select {
	case t.reads <- struct{}{}:
		defer func() { <-t.reads }()
		return read()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Views returns the totals of the budget's views.
func (b *Budget) Views() *ViewTotals {
	if b == nil {
		return new(ViewTotals)
	}
	return &b.viewTotals
}
