package relay

import (
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/client"
)

const (
	// frameBufferBytes is the size up to which an upstream subscription retains its frame buffer.
	frameBufferBytes = 256 << 10
	// historyReaderBytes is charged for each history subscription. Its receive window is usually full, because it reads
	// only as fast as its subscriber.
	historyReaderBytes = client.DefaultStreamWindow + frameBufferBytes
	// By default, the history subscriptions use at most 1/historyDivisor of the memory budget.
	historyDivisor = 4
)

// ScaledHistoryReaders returns the default of Config.HistoryReaders for a memory budget.
func ScaledHistoryReaders(budget *memory.Budget) int {
	return int(max(budget.Scale(DefaultHistoryReaders*historyReaderBytes, historyDivisor)/historyReaderBytes, 1))
}

// feedMemory charges the frame buffer of a feed's subscription.
type feedMemory struct {
	account  memory.Account
	retained int64
}

// hold charges the buffer while it contains the frames. A buffer grows by doubling.
func (m *feedMemory) hold(frames []client.Frame) {
	var size int64
	for i := range frames {
		size += 2 * int64(frames[i].Records.Size())
	}
	m.retained = max(m.retained, min(size, frameBufferBytes))
	m.account.Set(max(size, m.retained))
}

// shrink releases the part of the buffer that the next read frees.
func (m *feedMemory) shrink() { m.account.Set(m.retained) }
