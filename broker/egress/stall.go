package egress

import (
	"errors"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
)

// stackBytes estimates the goroutine of a feeder that is not parked.
const stackBytes = 8 << 10

var errStalled = errors.New("egress: the subscriber stopped reading while the broker was short of memory")

// Holding implements memory.Holder.
func (f *feeder) Holding() (bytes int64, progress uint64, owner any) {
	if f.sub.Blocks() { // an early end would let a Memory stream evict the subscriber's records
		return 0, 0, nil
	}
	progress = f.writes.Load()
	if shared, ok := f.w.(interface{ SharedWrites() uint64 }); ok { // the feeder may be waiting for another shard's event
		progress += shared.SharedWrites()
	}
	return f.retained.Load(), progress, nil
}

// End implements memory.Holder. The subscription ends as it does after the slow-consumer timeout.
func (f *feeder) End() {
	f.stalled.Store(true)
	_ = f.w.SetWriteDeadline(time.Unix(1, 0)) // interrupts a blocked write; fails only if the stream has ended
}

// writeRetaining writes b, and meanwhile offers the retained bytes to the budget.
func (f *feeder) writeRetaining(b []byte, retained int64) error {
	f.retained.Store(retained + stackBytes)
	defer f.retained.Store(0)
	return f.write(b)
}

// stepSize returns the most that the feeder passes to the transport at once.
func (f *feeder) stepSize() int {
	size := stepBytes
	if f.engine.cfg.Memory.UnderPressure() {
		size = memory.SmallWriteBytes
	}
	if f.writesSmall() {
		return min(size, f.smallWriteBytes())
	}
	return size
}
