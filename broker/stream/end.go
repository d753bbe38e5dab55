package stream

import (
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// EndReason says why a subscription is over.
type EndReason uint8

const (
	// EndCancelled is the client's own doing, or its connection's end.
	EndCancelled EndReason = iota + 1
	// EndLagged passed the lag bound: everything below Next was delivered.
	EndLagged
	// EndTooOld wants what retention has taken.
	EndTooOld
	// EndCorrupt met damage in the log, after everything before it.
	EndCorrupt
	// EndDeleted belongs to a stream that was deleted; the rest was delivered.
	EndDeleted
	// EndShutdown belongs to a shard that this broker serves no longer.
	EndShutdown
	// EndRemoved was ended by an operator.
	EndRemoved
	// EndSlow made no progress for the slow-consumer timeout.
	EndSlow
	// EndFailed met an error of the broker's own.
	EndFailed
	// EndMoved belongs to a shard that another broker serves from now on, in an orderly
	// way: what was committed was delivered, End.Moved says where to go.
	EndMoved
	// EndDeposed belongs to a shard that this broker found out to lead no longer.
	EndDeposed
	// EndForbidden lost the permission to read: it ends at once, like EndRemoved.
	EndForbidden
	// EndShardsAdded means that the stream gained shards that the client would not read.
	EndShardsAdded
)

func (r EndReason) String() string {
	return [...]string{"none", "cancelled", "lagged", "too_old", "corrupt", "deleted", "shutdown", "removed", "slow", "failed", "moved", "deposed", "forbidden", "shards_added"}[min(r, EndShardsAdded)]
}

// End is why and where a subscription ended; Next is the first offset that did not
// reach its stream.
type End struct {
	Reason EndReason
	Next   uint64
	Err    error
	Moved  *Moved // with EndMoved
}

// Moved says which broker serves a shard now; Generation grows with each change.
type Moved struct {
	NodeID, Addr string
	Generation   uint64
}

// Stop asks the feeder to end. With EndDeleted, EndShutdown and EndMoved it first delivers
// what is committed. The first reason wins.
func (s *Subscription) Stop(reason EndReason) { s.StopWithError(reason, nil) }

// StopError returns the error to send to a subscriber that ended for reason, or nil if there is none.
func (s *Subscription) StopError(reason EndReason) *wire.ErrorMsg {
	if EndReason(s.stopped.Load()) != reason {
		return nil
	}
	return s.lastFrame.Load()
}

// StopWithError is Stop with an error that the subscriber receives as its last frame.
func (s *Subscription) StopWithError(reason EndReason, m *wire.ErrorMsg) {
	s.stopOnce.Do(func() {
		s.lastFrame.Store(m)
		s.stopped.Store(uint32(reason))
		s.endReader(reason)
		if f := s.onStop.Load(); f != nil {
			(*f)(reason)
		}
	})
}

// OnStop is called once with the reason, from Stop, so that a reader that waits, or
// has a write under way, hears of it. It is set before the subscription has a feeder.
func (s *Subscription) OnStop(f func(EndReason)) { s.onStop.Store(&f) }

// AtOnce says whether an end does not wait for what is committed, nor for a write that
// makes no progress.
func (r EndReason) AtOnce() bool { return r == EndRemoved || r == EndForbidden }

// Removed is why somebody has ended it at once, what is left is not delivered; 0: nobody
// has.
func (s *Subscription) Removed() EndReason {
	if r := EndReason(s.stopped.Load()); r.AtOnce() {
		return r
	}
	return 0
}

// checkEnd says whether Next has nothing more to look for.
func (s *Subscription) checkEnd() (Status, bool) {
	if s.end.Reason != 0 {
		return Ended, true
	}
	switch r := EndReason(s.stopped.Load()); r {
	case 0, EndDeleted, EndShutdown, EndMoved: // what is committed is delivered first
	default:
		return s.ended(r, nil), true
	}
	if next, oldest := s.next.Load(), s.shard.expired.Load(); next < oldest {
		if !s.shard.store.remote() {
			return s.ended(EndTooOld, &seglog.TooOldError{Requested: next, Oldest: oldest}), true
		}
		s.cur, s.into = cursor{}, false // the history decides whether the record is retained
	}
	if s.overflow.Load() {
		s.overflow.Store(false)
		s.over, s.limit = true, s.position()
	}
	return 0, false
}

func (s *Subscription) ended(r EndReason, err error) Status {
	if s.end.Reason == 0 {
		s.end = End{Reason: r, Next: s.next.Load(), Err: err}
		if r == EndMoved {
			s.end.Moved = s.moved.Load()
		}
		if s.queue.Load().OnFull == Block { // its client is yet to be told, which publishers need not wait for
			s.shard.blockers.remove(s)
		}
	}
	return Ended
}

// End is why Next said Ended.
func (s *Subscription) End() End { return s.end }
