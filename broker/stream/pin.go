package stream

import (
	"math"
	"sync/atomic"

	"felix.dev/felix/broker/seglog"
)

// logPin holds the arguments of PinLog.
type logPin struct {
	offset     atomic.Uint64
	extraBytes atomic.Int64
	log        atomic.Pointer[seglog.Log] // nil unless the shard is unreplicated
}

// PinLog lets the log exceed its size limit by up to extraBytes to retain the records from offset on.
// It replaces the previous pin. Calls must not overlap.
func (s *Shard) PinLog(offset uint64, extraBytes int64) {
	p := &s.retention.pin
	if log := p.log.Load(); log != nil {
		log.Pin(offset, extraBytes)
	}
	p.extraBytes.Store(extraBytes)
	if p.offset.Swap(offset) < offset {
		s.retention.checkSoon()
	}
}

// LogPin returns the arguments of the last PinLog. For a replica, package replica enforces them.
func (s *Shard) LogPin() (offset uint64, extraBytes int64) {
	return s.retention.pin.offset.Load(), s.retention.pin.extraBytes.Load()
}

// SlowestSubscription returns the lowest offset that a subscription still needs, or math.MaxUint64.
func (s *Shard) SlowestSubscription() uint64 {
	lowest := uint64(math.MaxUint64)
	s.subs.mu.Lock()
	defer s.subs.mu.Unlock()
	for _, sub := range s.subs.byID {
		lowest = min(lowest, sub.next.Load())
	}
	return lowest
}

// AppendedBytes returns the size of the batches committed since the shard was opened.
func (s *Shard) AppendedBytes() uint64 { return s.tail.position().bytes }
