package stream

// DeliveredBytes returns the total size of the frames and responses sent to subscribers since the shard was opened.
// It omits the subscriptions of a Following, whose load does not move with the leadership.
func (s *Shard) DeliveredBytes() uint64 {
	s.subs.mu.Lock()
	defer s.subs.mu.Unlock()
	total := s.subs.endedBytes + s.polledBytes.Load()
	for _, sub := range s.subs.byID {
		if sub.opts.Following == nil {
			total += sub.deliveredBytes.Load()
		}
	}
	return total
}

// CountDelivered adds the size of records that a client has read without a subscription to DeliveredBytes.
func (s *Shard) CountDelivered(bytes int) { s.polledBytes.Add(uint64(bytes)) }
