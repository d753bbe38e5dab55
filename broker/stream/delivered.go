package stream

// DeliveredBytes returns the total size of the frames written to subscribers since the shard was opened.
func (s *Shard) DeliveredBytes() uint64 {
	s.subs.mu.Lock()
	defer s.subs.mu.Unlock()
	total := s.subs.endedBytes
	for _, sub := range s.subs.byID {
		total += sub.deliveredBytes.Load()
	}
	return total
}
