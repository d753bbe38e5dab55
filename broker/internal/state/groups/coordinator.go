package groups

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
	"weak"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	commitTimeout = 5 * time.Second
	// maxDeferrals is the size at which Coordinator.deferrals is emptied. A deferral that persists is recorded again.
	maxDeferrals = 4096
)

var groupPool sync.Pool

// Coordinator serves a broker's consumer group requests. The zero value is ready to use. It does not limit the number
// of requests in flight, so callers must.
type Coordinator struct {
	mu     sync.Mutex
	queues map[queueKey]*queue
	// refreshes has the groups whose settings are not compared again until refreshesEnd. A channel is closed when its
	// comparison has ended.
	refreshes    map[refreshKey]chan struct{}
	refreshesEnd time.Time
	start        stopwatchStart // set by the first request
	// deferrals has queue.deferral for the groups that have no queue.
	deferrals map[groupKey]deferral
	digests   digestCache
}

// groupKey identifies a group without keeping a closed shard in memory.
type groupKey struct {
	shard weak.Pointer[stream.Shard]
	name  string
}

type stopwatchStart struct {
	id uint64
	at time.Time
}

func (s stopwatchStart) read() stopwatch {
	return stopwatch{id: s.id, ms: 1 + uint64(time.Since(s.at).Milliseconds())}
}

type queueKey struct {
	shard *stream.Shard
	name  string
}

// queue orders the requests of one group. It exists only while the group has requests in flight.
type queue struct {
	queueKey
	start     stopwatchStart
	refs      int           // number of requests using the queue; guarded by Coordinator.mu
	batchSlot chan struct{} // semaphore of capacity 1, held while a batch is committed
	deferral  deferral      // guarded by batchSlot
	digests   digestRef
	waiting   waitingPolls

	mu      sync.Mutex
	pending []*operation
}

// operation is a queued request. apply runs again if the commit conflicts, and only its last run takes effect.
type operation struct {
	apply func(*group) error
	kind  operationKind
	err   error
	done  chan struct{}
}

type operationKind uint8

const (
	writeOperation operationKind = iota
	pollOperation
	readOperation // succeeds even if the shard accepts no writes
)

func (c *Coordinator) acquireQueue(shard *stream.Shard, name string) *queue {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := queueKey{shard, name}
	q := c.queues[key]
	if q == nil {
		if c.queues == nil {
			c.queues = make(map[queueKey]*queue)
			c.start = stopwatchStart{id: rand.Uint64() | 1, at: time.Now()} //nolint:gosec // the ID need only be unique
		}
		q = &queue{queueKey: key, start: c.start, batchSlot: make(chan struct{}, 1), digests: digestRef{&c.digests, shard, name}}
		q.waiting.wakeUps = make(chan struct{}, 1)
		if len(c.deferrals) > 0 {
			idle := groupKey{weak.Make(shard), name}
			q.deferral = c.deferrals[idle]
			delete(c.deferrals, idle)
		}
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
		q.waiting.stop()
		if q.deferral.reason != "" {
			if c.deferrals == nil || len(c.deferrals) == maxDeferrals {
				c.deferrals = make(map[groupKey]deferral)
			}
			c.deferrals[groupKey{weak.Make(q.shard), q.name}] = q.deferral
		}
	}
}

// Wake implements stream.Waker.
func (q *queue) Wake() { q.waiting.wake(1) }

// queuedPolls counts the polls that the next commit serves.
func (q *queue) queuedPolls() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, op := range q.pending {
		if op.kind == pollOperation {
			n++
		}
	}
	return n
}

// submit queues an operation and waits for its result, even if ctx ends. One of the waiting callers commits all queued operations
// as a batch.
func (q *queue) submit(ctx context.Context, site *Site, kind operationKind, apply func(*group) error) error {
	op := &operation{apply: apply, kind: kind, done: make(chan struct{})}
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
		q.commit(context.WithoutCancel(ctx), site, batch)
	}
	return op.err
}

func (q *queue) commit(ctx context.Context, site *Site, batch []*operation) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	g, ok := groupPool.Get().(*group)
	if !ok {
		g = new(group)
	}
	defer func() {
		g.reset()
		groupPool.Put(g)
	}()
	c := commit{site: site, start: q.start, name: q.name, batch: batch, group: g, deferral: q.deferral, digests: &q.digests}
	err := c.run(ctx)
	if e, ok := errors.AsType[*stream.Error](err); ok && e.Reason == stream.ReasonMemoryFull {
		c.noMemory = e // commit the rest of the batch without its dead letters
		err = c.run(ctx)
	}
	if c.deferral.reason != "" && c.deferral.reason != q.deferral.reason {
		site.Log.Warn("a consumer group cannot store dead letters, so it retries their records", slog.String("stream", site.Stream.Name.String()),
			slog.Any("shard", site.Index), slog.String("group", q.name), slog.String("reason", c.deferral.reason), slog.Uint64("offset", c.deferral.offset))
	}
	if err == nil || c.deferral.reason != "" {
		q.deferral = c.deferral
	}
	if err == nil && c.lost > 0 {
		site.Log.Warn("records were removed before a consumer group finished them; add consumers, or raise the retention or compaction's minimum lag",
			slog.String("stream", site.Stream.Name.String()), slog.Any("shard", site.Index), slog.String("group", q.name), slog.Uint64("records", c.lost))
	}
	for _, op := range batch {
		if err != nil {
			op.err = err
		}
		close(op.done)
	}
	if !c.wakeAt.IsZero() {
		q.waiting.wakeAfter(time.Until(c.wakeAt))
	}
	if c.wake > 0 {
		q.waiting.wake(max(c.wake-q.queuedPolls(), 1))
	}
}

// commit applies a batch of operations to a group and stores the result.
type commit struct {
	site     *Site
	start    stopwatchStart
	name     string
	batch    []*operation
	group    *group
	noMemory *stream.Error
	deferral deferral
	digests  *digestRef

	outcome
}

// outcome is what must happen after a commit.
type outcome struct {
	wake   int       // the number of waiting polls that must try again
	wakeAt time.Time // when the first claim or delay ends; zero if there is none
	lost   uint64    // the loss that the commit adds to the group's total
}

func (c *commit) run(ctx context.Context) error {
	// Polls may use stale state, because a poll that claims records also writes, and the write detects a conflict.
	onlyPolls := !slices.ContainsFunc(c.batch, func(op *operation) bool { return op.kind != pollOperation })
	return update(ctx, c.site.Shard, onlyPolls, func(view shardstate.View, now time.Time) *shardstate.Command {
		command, err := c.decide(ctx, view, now)
		for i := 0; err != nil && i < len(c.batch); i++ {
			c.batch[i].err = err
		}
		return command
	})
}

func (c *commit) decide(ctx context.Context, view shardstate.View, now time.Time) (*shardstate.Command, error) {
	g, at, enabled := c.group, c.site.view(ctx, view, now), c.site.Gate.Enabled(capability.GroupPolicies)
	at.stopwatch, at.noMemory, at.digests = c.start.read(), c.noMemory, c.digests
	c.outcome = outcome{}
	at.deferral, at.lowMemory = c.deferral, !c.site.Shard.StateMemory().CanGrow(lowMemoryBytes)
	if err := g.load(view.State, c.name, at, enabled); err != nil {
		return nil, err
	}
	lost, hadParked, writes := g.storedLost, g.hasParked(), false
	standby := view.Role().Standby
	for _, op := range c.batch {
		if standby && op.kind != readOperation { // also reject the requests that would write nothing
			op.err = stream.StandbyError()
			continue
		}
		op.err = op.apply(g)
		g.tidy()
		writes = writes || op.kind != readOperation
	}
	c.deferral = g.openDeferral()
	if !writes && g.err == nil {
		return nil, nil //nolint:nilnil // there is nothing to commit
	}
	command := g.command(view.State, c.name)
	switch {
	case g.err != nil:
		return nil, storageError(g.err)
	case command == nil:
		return nil, nil //nolint:nilnil // there is nothing to commit
	case !g.legacy && !enabled && sharedStore(c.site.Shard) == nil:
		// Replicas of an earlier release could not apply the command.
		return nil, notReadyError("the group requires a format version that is not finalized at this broker; run 'felix cluster finalize'")
	}
	due := g.nextDue()
	c.wake = g.pollsNeeded(len(c.batch), due)
	if !hadParked && g.hasParked() { // a poll must schedule the check of the other shards
		c.wake = max(c.wake, 1)
	}
	if due != never && due > at.now {
		c.wakeAt = time.Now().Add(time.Duration(clampMillis(due-at.now)) * time.Millisecond)
	}
	c.lost = g.lost - min(lost, g.lost)
	return command, nil
}
