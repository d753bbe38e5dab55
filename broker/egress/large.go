package egress

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// largeShare limits each connection to 1/largeShare of Config.LargeBytes.
const largeShare = 4

// byteBudget limits the memory for large frames. A request waits until enough bytes are free. A request larger than the
// budget acquires the whole budget, so that every frame can eventually be sent.
type byteBudget struct {
	size int64
	free *semaphore.Weighted
}

func newByteBudget(size int64) *byteBudget {
	size = max(size, 1)
	return &byteBudget{size: size, free: semaphore.NewWeighted(size)}
}

func (r *byteBudget) acquire(ctx context.Context, n int) error {
	return r.free.Acquire(ctx, r.clamp(n))
}

func (r *byteBudget) release(n int) { r.free.Release(r.clamp(n)) }

func (r *byteBudget) clamp(n int) int64 { return min(int64(n), r.size) }

// acquireLarge waits to reserve n bytes for a copy of a large frame. Without this limit, thousands of stalled
// subscribers could each hold a 16 MiB frame. It reserves nothing if the subscription stops or its client disconnects.
func (f *feeder) acquireLarge(n int) {
	ctx, cancel := context.WithCancel(f.w.Context())
	defer cancel()
	f.setCancelWait(cancel)
	defer f.setCancelWait(nil)
	if f.sub.Removed() != 0 { // Stop may have run before setCancelWait, and then would not cancel the wait
		return
	}
	// Acquire the connection's budget first, so that the feeder holds none of the shared budget while it waits.
	if f.conn.largeFrameBudget.acquire(ctx, n) != nil {
		return
	}
	if f.engine.largeFrameBudget.acquire(ctx, n) != nil {
		f.conn.largeFrameBudget.release(n)
		return
	}
	f.largeBytes = n
}

func (f *feeder) releaseLarge() {
	if f.largeBytes > 0 {
		f.engine.largeFrameBudget.release(f.largeBytes)
		f.conn.largeFrameBudget.release(f.largeBytes)
		f.largeBytes = 0
	}
}

func (f *feeder) setCancelWait(stop context.CancelFunc) {
	f.group.mu.Lock()
	f.cancelWait = stop
	f.group.mu.Unlock()
}
