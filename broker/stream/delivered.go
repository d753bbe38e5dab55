package stream

// DeliveredBytes returns the total size of the frames and responses sent to subscribers since the shard was opened.
// The bytes of follower reads are separate, because that load does not move with the leadership.
func (s *Shard) DeliveredBytes() (asLeader, asFollower uint64) {
	s.subs.mu.Lock()
	defer s.subs.mu.Unlock()
	asLeader, asFollower = s.subs.endedBytes+s.polledBytes.Load(), s.followerBytes.Load()
	for _, sub := range s.subs.byID {
		if sub.opts.Following == nil {
			asLeader += sub.deliveredBytes.Load()
		} else {
			asFollower += sub.deliveredBytes.Load()
		}
	}
	return asLeader, asFollower
}

// CountDelivered adds the size of records that a client has read without a subscription to DeliveredBytes.
func (s *Shard) CountDelivered(bytes int) {
	if s.following() != nil && !s.Leads() {
		s.followerBytes.Add(uint64(bytes))
	} else {
		s.polledBytes.Add(uint64(bytes))
	}
}
