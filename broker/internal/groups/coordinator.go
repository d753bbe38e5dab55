package groups

import (
	"context"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/shardstate"
)

const commitTimeout = 5 * time.Second

var groupPool sync.Pool

// Coordinator serves a broker's consumer group requests. The zero value is ready to use. It does not limit the number
// of requests in flight, so callers must.
type Coordinator struct {
	mu     sync.Mutex
	queues map[queueKey]*queue
}

type queueKey struct {
	shard *stream.Shard
	name  string
}

// queue orders the requests of one group. It exists only while the group has requests in flight.
type queue struct {
	queueKey
	refs      int           // number of requests using the queue; guarded by Coordinator.mu
	batchSlot chan struct{} // semaphore of capacity 1, held while a batch is committed

	mu      sync.Mutex
	pending []*operation
	changed chan struct{} // closed by Wake; nil if no poll waits
}

// operation is a queued request. apply runs again if the commit conflicts, and only its last run takes effect.
type operation struct {
	apply  func(ctx context.Context, g *group, at shardView) error
	isPoll bool
	err    error
	done   chan struct{}
}

func (c *Coordinator) acquireQueue(shard *stream.Shard, name string) *queue {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := queueKey{shard, name}
	q := c.queues[key]
	if q == nil {
		if c.queues == nil {
			c.queues = make(map[queueKey]*queue)
		}
		q = &queue{queueKey: key, batchSlot: make(chan struct{}, 1)}
		c.queues[key] = q
		shard.Watch(q)
	}
	q.refs++
	return q
}

func (c *Coordinator) releaseQueue(q *queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.refs--; q.refs == 0 {
		delete(c.queues, q.queueKey)
		q.shard.Unwatch(q)
	}
}

// Wake implements stream.Waker. It makes waiting polls try again.
func (q *queue) Wake() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}

func (q *queue) nextChange() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	return q.changed
}

// submit queues op and waits for its result, even if ctx ends. One of the waiting callers commits all queued operations
// as a batch.
func (q *queue) submit(ctx context.Context, op *operation) error {
	op.done = make(chan struct{})
	q.mu.Lock()
	q.pending = append(q.pending, op)
	q.mu.Unlock()
	select {
	case <-op.done:
		return op.err
	case q.batchSlot <- struct{}{}:
	}
	defer func() { <-q.batchSlot }()
	var batch []*operation
	q.mu.Lock()
	if slices.Contains(q.pending, op) {
		batch, q.pending = q.pending, nil
	}
	q.mu.Unlock()
	if batch != nil {
		q.commit(context.WithoutCancel(ctx), batch)
	}
	return op.err
}

func (q *queue) commit(ctx context.Context, batch []*operation) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	g, ok := groupPool.Get().(*group)
	if !ok {
		g = new(group)
	}
	defer groupPool.Put(g)
	// Polls may use stale state, because a poll that claims records also writes, and the write detects a conflict.
	onlyPolls := !slices.ContainsFunc(batch, func(op *operation) bool { return !op.isPoll })
	wake := false
	err := update(ctx, q.shard, onlyPolls, func(view shardstate.View, now time.Time) *shardstate.Command {
		at, err := g.load(q.shard, view, q.name, now)
		before, deadline := g.encode(), g.nextDeadline()
		for _, op := range batch {
			if op.err = err; err == nil {
				op.err = op.apply(ctx, g, at)
				g.compact()
			}
		}
		after, next := g.encode(), g.nextDeadline()
		if after.equal(before) {
			return nil
		}
		wake = g.exists && g.deliverable(at) || next != 0 && (deadline == 0 || next < deadline)
		return replaceCommand(view.State, q.name, after)
	})
	for _, op := range batch {
		if err != nil {
			op.err = err
		}
		close(op.done)
	}
	if wake {
		q.Wake()
	}
}
