package stream

import "math"

// SplitAt ensures that no later piece has records on both sides of an offset. It requires SubscribeOptions.Shape. Only the
// feeder may call it.
func (s *Subscription) SplitAt(offset uint64) { s.split = offset }

// splitAfter returns the offset at which a piece that starts with the given record must end.
func (s *Subscription) splitAfter(first uint64) uint64 {
	if first < s.split {
		return s.split
	}
	return math.MaxUint64
}

// AfterSplit reports whether p, the last result of Next or Direct, has records at or above the offset given to SplitAt.
func (s *Subscription) AfterSplit(p *Piece) bool {
	if s.keys != nil {
		return p.Records > 0 && s.keys.pending.recordsEnd > s.split
	}
	return p.Records > 0 && p.Next > s.split
}

// Hold discards the last result of Next, because the feeder must wait for another shard. The subscriber is not slow, so
// DropNew applies again only after it has caught up.
func (s *Subscription) Hold() {
	positioned := s.cursor.chunk != nil
	if s.keys != nil {
		positioned = s.keys.inFeed
	}
	if !s.Blocks() {
		s.lagLimited.Store(false)
	} else if positioned && !s.shard.hasHistory() { // only the ring has the waiting records
		s.armLagLimit(s.position())
	}
	s.writeStarted.Store(0)
	s.state.Store(uint32(Waiting))
	s.setCursor(cursor{})
	s.setBlock(nil)
	s.releasePage()
	s.scratch, s.midFrame = nil, false
	s.chargeBuffers()
}

// Stopped returns the reason passed to Stop, or 0 before Stop.
func (s *Subscription) Stopped() EndReason { return EndReason(s.stopReason.Load()) }

// Cursor returns the first offset that has not been sent or skipped.
func (s *Subscription) Cursor() uint64 { return s.next.Load() }
