package stream

// batchHeadroom is the factor by which a delayed batch stays below the lag limit and the size of the tail ring.
const batchHeadroom = 4

// HasPartialBatch reports whether the pending records may wait for more. They must fill neither a batch nor maxBytes,
// and a delay must not block a publisher or bring the subscription near its lag limit. Only the feeder may call it.
func (s *Subscription) HasPartialBatch(maxBytes int) bool {
	cfg, queue := &s.shard.cfg, s.queue.Load()
	next, mark := s.next.Load(), s.readLimit()
	if next >= mark || s.cursor.chunk == nil || s.stopReason.Load() != 0 || s.blockTimedOut.Load() || queue.OnFull == Block {
		return false
	}
	s.shard.tail.mu.RLock()
	ringBytes := s.shard.tail.limit
	s.shard.tail.mu.RUnlock()
	lag := s.shard.tail.position().minus(s.position())
	return mark-next < uint64(cfg.BatchEvents) &&
		lag.bytes < uint64(min(maxBytes, cfg.BatchBytes, int(ringBytes/batchHeadroom))) &&
		!queue.exceeded(position{lag.entries * batchHeadroom, lag.bytes * batchHeadroom})
}
