package heap

import (
	"math"
	"runtime/debug"
	"sync/atomic"
)

// stepBytes is the change of usage that adjusts the limit. Each adjustment briefly stops the world.
const stepBytes = 8 << 20

var (
	used, deducted atomic.Int64
	active         atomic.Pointer[deduction] // nil unless DeductKernel is active
)

type deduction struct {
	limit   atomic.Int64 // before the kernel memory is subtracted
	fixed   int64        // the limit that the user chose, or math.MaxInt64
	changed chan struct{}
}

func (d *deduction) wake() {
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// AddKernel changes the kernel memory in use by n bytes. It does not block.
func AddKernel(n int64) {
	drift := used.Add(n) - deducted.Load()
	if d := active.Load(); d != nil && max(drift, -drift) >= stepBytes {
		d.wake()
	}
}

// ResizeLimit replaces the limit if DeductKernel is active, but never exceeds a limit that the user chose. It does not block.
func ResizeLimit(limit int64) {
	if d := active.Load(); d != nil {
		d.limit.Store(min(limit, d.fixed))
		d.wake()
	}
}

// FixedLimit returns the limit that the user chose, without any deduction, or math.MaxInt64 if there is none.
func FixedLimit() int64 {
	if d := active.Load(); d != nil {
		return d.fixed
	}
	return debug.SetMemoryLimit(-1)
}

// DeductKernel subtracts the kernel memory from the current limit, up to a third of it, until stop is called. The limit is
// resizable if it was derived from the available memory, and not chosen by the user. DeductKernel does nothing while there is
// no limit, or if another call is active.
func DeductKernel(resizable bool) (stop func()) {
	initial := debug.SetMemoryLimit(-1)
	d := &deduction{fixed: initial, changed: make(chan struct{}, 1)}
	if resizable {
		d.fixed = math.MaxInt64
	}
	d.limit.Store(initial)
	if !active.CompareAndSwap(nil, d) {
		return func() {}
	}
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-d.changed:
				deducted.Store(used.Load())
				if limit := d.limit.Load(); limit != math.MaxInt64 {
					debug.SetMemoryLimit(limit - min(deducted.Load(), limit/3))
				}
			case <-stopping:
				return
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
		debug.SetMemoryLimit(initial)
		deducted.Store(0)
		active.Store(nil)
	}
}
