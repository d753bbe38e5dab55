package stream

import "felix.dev/felix/broker/wire"

// finishedEpoch describes where the records of a sealed epoch end.
type finishedEpoch struct {
	epoch uint32
	tail  uint64
	// end is the offset that a cursor must reach. It differs from tail on a fed shard, which receives no control records.
	end uint64
}

// FeedSeal passes a notice of the source to a fed shard's subscribers. The records that preceded the notice must have been
// fed. Only the goroutine that calls Feed may call it.
func (s *Shard) FeedSeal(m wire.ShardSealed) {
	s.AssumeSealed(m.Epoch)
	if old := s.fedSeal.Load(); (m.Finished > 0 || m.Tail > 0) && (old == nil || m.Finished > old.epoch || m.Finished == old.epoch && m.Tail > old.tail) {
		s.fedSeal.Store(&finishedEpoch{m.Finished, m.Tail, s.Mark()})
	}
	s.announceSeal()
}

// announceSeal wakes all subscriptions. It also makes the next commit wake the filtered ones, because the records before
// the seal may not have been dispatched yet.
func (s *Shard) announceSeal() {
	s.views.seals.Add(1)
	d := &s.keys
	var due []Waker
	d.mu.Lock()
	for _, f := range d.feeds {
		if !f.awaitsCommit {
			f.awaitsCommit, d.awaiting = true, append(d.awaiting, f)
		}
		f.version.Add(1)
		due = append(due, f.wakers...)
	}
	d.mu.Unlock()
	wakeFeeds(due)
	s.watchers.wake()
}

// announceSealAfter announces a seal that is newer than the given one. A follower learns of a seal only by applying it.
func (s *Shard) announceSealAfter(epoch uint32) {
	if s.SealedEpoch() > epoch {
		s.announceSeal()
	}
}

// SealNotice returns the state of the shard's seals, and whether the subscriber has yet to receive it. The feeder calls it
// after Next, and sends the notice before the piece.
func (s *Subscription) SealNotice() (m wire.ShardSealed, due bool) {
	if !s.opts.Seals {
		return m, false
	}
	stored, tail := sealOf(s.shard.Tables())
	m = s.sentSeal
	m.Epoch = max(m.Epoch, stored, s.shard.assumedSeal.Load())
	if s.next.Load() >= s.opts.SealedTail {
		m.Tail = max(m.Tail, s.opts.SealedTail)
	}
	f := &finishedEpoch{m.Epoch, tail, tail}
	if s.shard.store.isRemote() {
		f = s.shard.fedSeal.Load()
	}
	if f != nil && f.epoch <= m.Epoch && s.next.Load() >= f.end {
		m.Finished, m.Tail = f.epoch, max(m.Tail, f.tail)
	}
	return m, m != s.sentSeal
}

// LagsBehind reports whether the subscription began on a fed shard, follower or standby that may have lacked records below
// a sealed tail. Call it before Next.
func (s *Subscription) LagsBehind(tail uint64) bool {
	if s.opts.Following != nil || !s.shard.store.isRemote() && s.shard.Role().Standby {
		return s.idleMark < tail
	}
	f := s.shard.fedSeal.Load()
	return s.shard.store.isRemote() && s.liveOffset < tail && (f == nil || f.tail < tail || s.liveOffset < f.end)
}

// SealSent records that the feeder has sent a result of SealNotice.
func (s *Subscription) SealSent(m wire.ShardSealed) { s.sentSeal = m }
