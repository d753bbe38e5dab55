package stream

import (
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/seglog"
)

// Retain prepares p, the last result of Next, for a write that may block. It returns the subscription's share of the
// memory that the write retains. Under memory pressure, that is only a copy of p and a small page.
func (s *Subscription) Retain(p *Piece) int64 {
	if s.underPressure && len(p.Bytes) > 0 {
		if cap(s.scratch) > 2*memory.SmallWriteBytes {
			s.scratch = nil
		}
		s.copyOutOfRing(p)
		if cap(s.page) > 2*memory.SmallWriteBytes && !s.hasRemoteFramesAfter(p) {
			s.page, s.unsent = nil, nil
		}
		s.chargeBuffers()
	}
	s.setBlock(p.block)
	n := s.chargedBytes
	if c := s.cursor.chunk; c != nil {
		n += int64(len(c.buf)) / max(int64(c.refs.Load()), 1)
	}
	if b := s.block; b != nil {
		n += b.size / max(b.state.Load()/blockPin, 1)
	}
	return n
}

// Blocks reports whether publishers wait for the subscription at its lag limit. It may be called from any goroutine.
func (s *Subscription) Blocks() bool { return s.queue.Load().OnFull == Block }

// hasRemoteFramesAfter reports whether the page continues after p, and would be expensive to read again.
func (s *Subscription) hasRemoteFramesAfter(p *Piece) bool {
	return len(s.unsent) > p.size && s.shard.store.isRemote()
}

// unreservedBytes returns the largest buffer that the subscription may allocate without first returning Large.
func (s *Subscription) unreservedBytes() int {
	if s.underPressure {
		return memory.SmallWriteBytes
	}
	return largeFrameBytes
}

// askAbove sets seglog.Cursor.AskAbove if r is a cursor or wraps one, and reports whether it did.
func askAbove(r Reader, bytes int) bool {
	c := cursorOf(r)
	if c != nil {
		c.AskAbove = bytes
	}
	return c != nil
}

// cursorOf returns the log cursor whose pages r returns unchanged, or nil if there is none.
func cursorOf(r Reader) *seglog.Cursor {
	switch r := r.(type) {
	case *seglog.Cursor:
		return r
	case interface{ Unwrap() Reader }:
		return cursorOf(r.Unwrap())
	}
	return nil
}

// setBlock moves the subscription's reference to another block of encodings, which may be nil.
func (s *Subscription) setBlock(b *block) {
	if b != s.block {
		b.pin(s.tail().budget)
		s.block.unpin(s.tail().budget)
		s.block = b
	}
}

// The units of block.state.
const blockEvicted, blockPin = 1, 2

// pin adds a reference to b, which may be nil. An evicted block counts as egress for as long as it has references.
func (b *block) pin(budget *memory.Budget) {
	if b != nil && b.state.Add(blockPin) == blockEvicted+blockPin {
		budget.Charge(memory.Egress, b.size)
	}
}

func (b *block) unpin(budget *memory.Budget) {
	if b != nil && b.state.Add(-blockPin) == blockEvicted {
		budget.Release(memory.Egress, b.size)
	}
}

func (b *block) evict(budget *memory.Budget) {
	if b.state.Add(blockEvicted) > blockEvicted {
		budget.Charge(memory.Egress, b.size)
	}
}
