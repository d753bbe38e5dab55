package stream

import (
	"time"

	"felix.dev/felix/broker/internal/commitdelay"
)

// minDelayRecords is the least load at which a shard tries the commit delay. Below it, a publish waits for at most two syncs.
const minDelayRecords = 16

// beginDelay starts the commit delay after the last write groups in flight have committed. The caller holds queue.mu.
func (s *Shard) beginDelay(committed []*writeGroup) {
	q, now := &s.queue, time.Now()
	c := commitdelay.Commit{Round: now.Sub(committed[0].appended), Queued: countRecords(q.waiting)}
	for _, group := range committed {
		c.Publishes += len(group.publishes)
		c.Records += countRecords(group.publishes)
	}
	if c.Records == 0 || c.Records+c.Queued < minDelayRecords { // commands and imports have no records here
		return
	}
	switch limit := q.delay.Begin(now, c); {
	case limit == 0:
	case q.expiry == nil:
		q.expiry = time.AfterFunc(limit, s.expireDelay)
	default:
		q.expiry.Reset(limit)
	}
}

// expireDelay writes the publishes that arrived in time. It does nothing after Close, which leaves none waiting.
func (s *Shard) expireDelay() {
	s.queue.mu.Lock()
	s.queue.delay.Update(time.Now(), 0)
	start := s.startLocked()
	s.queue.mu.Unlock()
	if start {
		s.sequence(false)
	}
}

func countRecords(publishes []*Publish) (n int) {
	for _, p := range publishes {
		n += int(p.Records.Count)
	}
	return n
}
