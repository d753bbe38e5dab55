package kernelmem

import (
	"math"
	"runtime/debug"
	"sync/atomic"
)

// stepBytes is the change of usage that adjusts the limit. Each adjustment briefly stops the world.
const stepBytes = 8 << 20

var (
	used, deducted atomic.Int64
	changed        atomic.Pointer[chan struct{}] // nil unless Deduct is active
)

// Add changes the kernel memory in use by n bytes. It does not block.
func Add(n int64) {
	drift := used.Add(n) - deducted.Load()
	if c := changed.Load(); c != nil && max(drift, -drift) >= stepBytes {
		select {
		case *c <- struct{}{}:
		default:
		}
	}
}

// Deduct subtracts the kernel memory from the current limit, up to a third of it, until stop is called. It does nothing
// if there is no limit, or if another call is active.
func Deduct() (stop func()) {
	limit := debug.SetMemoryLimit(-1)
	wake, stopping, stopped := make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	if limit == math.MaxInt64 || !changed.CompareAndSwap(nil, &wake) {
		return func() {}
	}
	go func() {
		defer close(stopped)
		for {
			select {
			case <-wake:
				deducted.Store(used.Load())
				debug.SetMemoryLimit(limit - min(deducted.Load(), limit/3))
			case <-stopping:
				return
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
		debug.SetMemoryLimit(limit)
		deducted.Store(0)
		changed.Store(nil)
	}
}
