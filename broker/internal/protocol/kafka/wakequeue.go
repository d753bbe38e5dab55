package kafka

import (
	"sync"
	"sync/atomic"
)

// wakeQueue lists the partitions of a connection whose shards have woken an armed reader. A wake-up disarms the reader, so
// the queue has at most one entry for each reader. It is safe for concurrent use.
type wakeQueue struct {
	waiter atomic.Pointer[longPoll] // nil unless a fetch is collecting records

	mu         sync.Mutex
	partitions []topicPartition
}

func (q *wakeQueue) add(key topicPartition) {
	q.mu.Lock()
	q.partitions = append(q.partitions, key)
	q.mu.Unlock()
	if p := q.waiter.Load(); p != nil {
		p.wake()
	}
}

// take empties the queue and returns its partitions.
func (q *wakeQueue) take() []topicPartition {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.partitions
	q.partitions = nil
	return taken
}
