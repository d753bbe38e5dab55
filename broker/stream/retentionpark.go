package stream

import "time"

// parkedCheck is a retention check that is more than maxRetentionWait away. A timer cannot wait for it, because timers
// ignore steps of the wall clock, and a timer that polls would wake every idle shard each minute. The broker instead
// compares the times of all parked checks with its clock in one place, and calls WakeRetention for those that are due.
type parkedCheck struct {
	// at is the earliest time of the shard's clock at which a record can expire.
	at time.Time
	// If the shard was empty, the check is also due once the committed mark differs from mark. The first record can be
	// older than expected, because the clock was set back or the record was imported.
	empty bool
	mark  uint64
}

// scheduleAgeCheck runs check after wait, which is measured from the cutoff for maxAge. The caller holds retention.mu.
func (s *Shard) scheduleAgeCheck(next parkedCheck, wait, maxAge time.Duration, check func()) {
	r := &s.retention
	next.at = s.Cutoff(maxAge).Add(maxAge).Add(wait)
	soon := next.at.Sub(s.Now()) <= maxRetentionWait // also while the cutoff is held back because the clock is in doubt
	_, fed := s.store.(*fedShard)                    // a proxy's shards are not among the broker's streams
	if soon || s.changes == nil || fed {
		r.schedule(min(max(wait, minRetentionWait), maxRetentionWait), check)
		return
	}
	r.schedule(wait, check) // is punctual unless the clock steps
	r.parked.Store(&next)
	s.changes.Note()
}

// WakeRetention starts the shard's parked retention check if it is due. Otherwise it returns the time of the shard's clock
// at which to call again, or the zero time if no check is parked. It must also be called after each change of the shard.
// It does not block.
func (s *Shard) WakeRetention() time.Time {
	r := &s.retention
	p := r.parked.Load()
	if p == nil {
		return time.Time{}
	}
	hasFirstRecord := p.empty && s.Mark() != p.mark
	if !hasFirstRecord && s.Now().Before(p.at) {
		return p.at
	}
	if r.parked.CompareAndSwap(p, nil) {
		r.timer.Reset(0) // safe without mu: the timer is created before a check is parked, and never replaced
	}
	return time.Time{}
}
