package kafka

import (
	"context"
	"sync"

	"felix.dev/felix/broker/internal/service"
)

// maxShardCalls limits the shard requests that one Kafka request has in flight.
const maxShardCalls = 64

// shardCalls runs the shard requests of one Kafka request concurrently, with one deadline for all of them.
type shardCalls struct {
	c       *conn
	ctx     context.Context
	cancel  context.CancelFunc
	slots   chan struct{}
	running sync.WaitGroup
}

func (c *conn) newShardCalls() *shardCalls {
	ctx, cancel := context.WithTimeout(c.ctx, service.RequestTimeout)
	return &shardCalls{c: c, ctx: ctx, cancel: cancel, slots: make(chan struct{}, maxShardCalls)}
}

// awaitSlot waits until the next call of spawn would not block. Only the connection's goroutine takes slots.
func (s *shardCalls) awaitSlot() {
	s.slots <- struct{}{}
	<-s.slots
}

// spawn waits for a slot, and runs call in the background.
func (s *shardCalls) spawn(call func()) {
	s.slots <- struct{}{}
	s.running.Go(func() {
		defer func() { <-s.slots }()
		call()
	})
}

// finish waits until every call has returned.
func (s *shardCalls) finish() {
	s.running.Wait()
	s.cancel()
}
