package relay

import "felix.dev/felix/client"

// An upstream subscription buffers up to twice the size of its largest frame, which historyReaderBytes omits. If all history
// readers together could exceed 1/largeBufferDivisor of the budget, each reserves that memory from its feeder before it
// reads, and closes its subscription after a large frame.
const largeBufferDivisor = 6

// noteFrameSizes records the largest of the frames, and reports whether it is large.
func (sh *shard) noteFrameSizes(frames []client.Frame) bool {
	size := int64(0)
	for i := range frames {
		size = max(size, int64(frames[i].Records.Size()))
	}
	if size <= largeFrameBytes {
		return false
	}
	for old := sh.largestFrame.Load(); size > old && !sh.largestFrame.CompareAndSwap(old, size); {
		old = sh.largestFrame.Load()
	}
	return true
}

// fetchBytes returns the memory that a history reader must reserve before it reads from upstream, or 0 for none.
func (sh *shard) fetchBytes() int {
	r, buffer := sh.stream.relay, 2*sh.largestFrame.Load()
	if buffer == 0 || buffer*int64(r.slots.inUse()+1) <= r.cfg.Shard.Memory.Limit()/largeBufferDivisor {
		return 0
	}
	return int(buffer)
}

func (hs *historySlots) inUse() int {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return len(hs.active)
}
