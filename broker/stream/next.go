package stream

import (
	"math"

	"felix.dev/felix/broker/wire"
)

// Status is the result of Subscription.Next.
type Status uint8

const (
	// Ready means that a piece was returned.
	Ready Status = iota
	// Idle means that there is nothing to write until Changed returns true.
	Idle
	// Ended means that the subscription has ended. See Subscription.End.
	Ended
	// Large means that the next frame needs a large private buffer. Call Next again with Need as pageBytes.
	Large
)

// largeFrameBytes is the largest private buffer that a subscription allocates without returning Large.
const largePiece = 256 << 10

// Next returns the next piece, which has at most maxBytes unless it is a single frame. pageBytes limits a read from the
// log, and a private copy of a frame that exceeds largeFrameBytes.
func (s *Subscription) Next(maxBytes, pageBytes int) (Piece, Status) {
	s.need, s.own = 0, max(pageBytes, largePiece)
	for {
		if st, over := s.checkEnd(); over {
			return Piece{}, st
		}
		if s.need > 0 {
			return Piece{}, Large
		}
		if len(s.rest) > 0 {
			if p, ok := s.piece(s.rest, math.MaxUint64, maxBytes); ok { // a page never extends beyond the mark
				s.hand(Behind)
				return p, Ready
			}
			continue
		}
		mark := s.readable() // load before chunk.visible, so that all frames below the mark are visible
		if s.cur.c != nil {
			if p, st, ok := s.fromRing(mark, maxBytes); ok {
				return p, st
			}
			continue
		}
		if s.next.Load() >= mark {
			return Piece{}, s.idle(mark)
		}
		if s.enterRing() {
			continue
		}
		if st, failed := s.readPage(mark, pageBytes); failed {
			return Piece{}, st
		}
	}
}

// Need returns the pageBytes that Next requires after it has returned Large.
func (s *Subscription) Need() int { return s.need }

// Direct returns the next piece if it is in the ring and has at most maxBytes. It never reads the log. It lets another
// goroutine serve an idle subscription without waking the feeder.
func (s *Subscription) Direct(maxBytes int) (Piece, bool) {
	if s.stopped.Load() != 0 || s.overflow.Load() || s.over || s.next.Load() >= s.readable() {
		return Piece{}, false // on a mirror, the cursor can be ahead of the ring
	}
	if s.cur.c == nil && !s.enterRing() {
		return Piece{}, false
	}
	if s.cur.c.evicted.Load() || s.next.Load() < s.shard.expired.Load() {
		return Piece{}, false
	}
	p, status := s.Next(maxBytes, maxBytes)
	return p, status == Ready && len(p.Bytes) <= maxBytes
}

// nextFromRing returns the next piece or status from the ring, or false if Next must try again.
func (s *Subscription) fromRing(mark uint64, maxBytes int) (Piece, Status, bool) {
	c := s.cur.c
	after := c.next.Load() // load before visible, which is final once next is set
	vis := int(c.visible.Load())
	if s.cur.at < vis && !beyond(c.buf[s.cur.at:vis], mark) {
		p, ok := s.piece(c.buf[s.cur.at:vis], mark, maxBytes)
		if ok {
			s.hand(Live)
		}
		return p, Ready, ok
	}
	switch {
	case s.cur.at < vis: // a commit has exposed the frame but not yet advanced the mark
		s.pass(mark)
		return Piece{}, s.idle(mark), true
	case after != nil:
		s.cur = cursor{after, 0}
	case c.evicted.Load():
		s.cur = cursor{}
	default:
		s.pass(mark) // the offsets up to the mark have no deliverable records
		return Piece{}, s.idle(mark), true
	}
	return Piece{}, 0, false
}

// startsAtOrAfter reports whether the first frame of b starts at or after mark.
func beyond(b []byte, mark uint64) bool {
	f, err := wire.PeekOffsetFrame(b)
	return err == nil && f.Base >= mark // nextPiece reports an error
}

// enterRing switches to reading from the ring, and reports whether the ring contains the cursor's offset.
func (s *Subscription) enterRing() bool {
	cur, pos, into, ok := s.shard.tail.seek(s.next.Load())
	if !ok || s.next.Load() < s.shard.expired.Load() {
		return false
	}
	s.cur, s.into = cur, into > 0
	s.place(pos)
	s.releasePage()
	return true
}

// skipTo advances the cursor over offsets that have no deliverable records.
func (s *Subscription) pass(to uint64) {
	if n := s.next.Load(); to > n {
		s.skip += to - n
		s.next.Store(to)
	}
}

// beginWrite records the state and the time at which a piece was returned for writing.
func (s *Subscription) hand(st State) {
	s.state.Store(uint32(st))
	s.handed.Store(int64(s.shard.cfg.Now().Sub(s.since)) + 1)
}

// Advance moves the cursor past a piece that has been written to the transport.
func (s *Subscription) Advance(p Piece) {
	s.handed.Store(0)
	s.next.Store(p.Next)
	s.entries.Add(uint64(p.entries))
	s.bytes.Add(uint64(p.size))
	s.delivered.Add(uint64(p.Records))
	s.into, s.skip = false, 0
	if len(s.rest) > 0 {
		s.rest = s.rest[p.size:]
	} else {
		s.cur.at += p.size
	}
	s.dropLarge()
	s.checkLag()
	if s.queue.Load().OnFull == Block {
		s.shard.blockers.signal()
	}
}

func (s *Subscription) idle(mark uint64) Status {
	if r := EndReason(s.stopped.Load()); r != 0 && s.readable() == mark {
		return s.ended(r, nil)
	}
	s.idleAt = mark
	s.state.Store(uint32(Waiting))
	if s.over { // no records arrived beyond the limit, so none are dropped
		s.over = false
		if s.queue.Load().OnFull == Block {
			s.shard.blockers.add(s)
		}
	}
	s.releasePage()
	if cap(s.conv) > keptConv {
		s.conv = nil
	}
	return Idle
}

// Changed reports whether Next may return a new result after Idle. The feeder calls it after it has registered for
// wake-ups, so that it cannot miss a concurrent commit.
func (s *Subscription) Changed() bool {
	return s.readable() != s.idleAt || s.stopped.Load() != 0 || s.overflow.Load()
}
