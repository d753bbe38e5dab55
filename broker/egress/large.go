package egress

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// largeShare divides Config.LargeBytes to give the limit of one connection.
const largeShare = 4

// byteBudget limits memory. A request larger than the budget acquires the whole budget, so
// that every frame can eventually be sent.
type byteBudget struct {
	size int64
	free *semaphore.Weighted
}

func newByteBudget(size int64) *byteBudget {
	size = max(size, 1)
	return &byteBudget{size: size, free: semaphore.NewWeighted(size)}
}

func (r *byteBudget) take(ctx context.Context, n int) error { return r.free.Acquire(ctx, r.part(n)) }

func (r *byteBudget) give(n int) { r.free.Release(r.part(n)) }

func (r *byteBudget) part(n int) int64 { return min(int64(n), r.size) }

// acquireLarge waits for n bytes of private memory. Without this limit, thousands of stalled subscribers could each
// hold a 16 MiB frame. It acquires nothing if the subscription is stopped or its client disconnects.
func (f *feeder) takeLarge(n int) {
	ctx, cancel := context.WithCancel(f.w.Context())
	defer cancel()
	f.setWaiting(cancel)
	defer f.setWaiting(nil)
	if f.sub.Removed() != 0 { // stopped before the wait could be cancelled
		return
	}
	// The connection's budget comes first, so that waiting for it blocks no other connection.
	if f.conn.large.take(ctx, n) != nil {
		return
	}
	if f.engine.large.take(ctx, n) != nil {
		f.conn.large.give(n)
		return
	}
	f.granted = n
}

// releaseLarge undoes acquireLarge.
func (f *feeder) giveLarge() {
	if f.granted > 0 {
		f.engine.large.give(f.granted)
		f.conn.large.give(f.granted)
		f.granted = 0
	}
}

func (f *feeder) setWaiting(stop context.CancelFunc) {
	f.group.mu.Lock()
	f.waiting = stop
	f.group.mu.Unlock()
}
