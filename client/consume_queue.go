package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// maxPrefetchBytes limits the bytes of a shard's claimed but unhandled records. Polling pauses at this limit.
	maxPrefetchBytes = 16 << 20
	// maxQueueTime is how long a record may wait for a handler. After that, the queue is released to other consumers.
	maxQueueTime = 2 * time.Second
	// maxReservation is how long a poll may reserve capacity, so that an unreachable shard does not block the others.
	maxReservation = 500 * time.Millisecond
	// maxExtensionInterval limits the time until a handler learns that a seek or a deletion has ended its claim.
	maxExtensionInterval = 2 * time.Second
	// maintenanceInterval is the longest time between two checks of these limits and of the claims' deadlines.
	maintenanceInterval = 500 * time.Millisecond
)

// jobQueue shares a consumer's handlers between its shards. It sends no requests.
//
// The capacity is one record per handler plus the prefetch. Shards take turns to poll for the free capacity. A shard
// with a backlog reserves capacity and polls without waiting. The other shards wait at the broker without a
// reservation, so several can return records at once. Records beyond the capacity are then released.
type jobQueue struct {
	concurrency, maxPrefetch int
	wakeMaintenance          chan struct{} // capacity 1

	mu        sync.Mutex
	runnable  sync.Cond // signalled when a handler may be able to take a job
	pace      pace
	jobs      []*job // waiting for a handler, oldest first
	slots     []*slot
	shards    []*shardQueue
	turns     []*shardQueue // shards that wait to poll, oldest first
	occupied  int           // slots that run a handler or pause after it
	reserved  int           // sum of the shards' reservations
	backlogs  int           // shards with a backlog
	followers int           // records that wait inside a run
	isolated  *slot         // if set, the slot runs a suspect and no other job starts
	stopped   bool
	interval  time.Duration // between two runs of maintain
	// recovered is closed and replaced when a success ends a slowdown.
	recovered chan struct{}
}

// slot runs one handler call at a time. Its context is reused until it is cancelled.
type slot struct {
	job       *job // the current or last job, or nil if the slot is free
	startedAt time.Time
	ctx       context.Context
	cancel    context.CancelCauseFunc
}

// shardQueue is a shard's part of a jobQueue, whose mutex guards it.
type shardQueue struct {
	turn       chan pollTurn // capacity 1
	wakeSettle chan struct{} // capacity 1

	backlog         bool
	reserved        int
	reservedAt      time.Time
	unfinished      int
	unfinishedBytes int
	lost            uint64 // not yet reported in a Delivery
	outcomes        outcomeBatch
	renewals        []*job
}

// pollTurn permits one poll.
type pollTurn struct {
	records   int
	runLength int
	wait      time.Duration
}

// outcomeBatch contains a shard's unsent outcomes.
type outcomeBatch struct {
	ranges      []wire.GroupRange
	deadLetters []*job // given up at a broker without policies, which needs a request for each
	// releases become ranges in takeOutcomes, because an extension in flight still changes a claim's deadline.
	releases []*job
	// waiters receive the number of stale claims for each offset once the broker has applied the batch.
	waiters []chan map[uint64]int
}

func (b *outcomeBatch) len() int { return len(b.ranges) + len(b.deadLetters) + len(b.releases) }

func newJobQueue(cfg ConsumeConfig) *jobQueue {
	q := &jobQueue{
		concurrency: cfg.Concurrency, maxPrefetch: min(max(cfg.MaxPrefetch, 0), wire.MaxGroupBatch), pace: pace{concurrency: cfg.Concurrency},
		wakeMaintenance: make(chan struct{}, 1), interval: maintenanceInterval, recovered: make(chan struct{}),
	}
	q.runnable.L = &q.mu
	return q
}

func (q *jobQueue) addShard() *shardQueue {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := &shardQueue{turn: make(chan pollTurn, 1), wakeSettle: make(chan struct{}, 1)}
	q.shards = append(q.shards, s)
	return s
}

func (q *jobQueue) addSlot() *slot {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := new(slot)
	q.slots = append(q.slots, w)
	return w
}

// capacity returns the number of further records that can be claimed, which may be negative, and the prefetch.
func (q *jobQueue) capacity() (free, prefetch int) {
	handlers := q.concurrency
	if q.isolated != nil {
		handlers = 1
	}
	prefetch = q.pace.prefetch(q.maxPrefetch * len(q.shards))
	return handlers + prefetch - len(q.jobs) - q.followers - q.occupied - q.reserved, prefetch
}

// awaitTurn waits until a shard may poll. The caller must call admit after the poll, even if the poll fails.
func (q *jobQueue) awaitTurn(ctx context.Context, s *shardQueue) (pollTurn, error) {
	q.mu.Lock()
	q.turns = append(q.turns, s)
	q.grantTurns()
	q.mu.Unlock()
	select {
	case turn := <-s.turn:
		return turn, ctx.Err()
	case <-ctx.Done():
		return pollTurn{}, ctx.Err()
	}
}

func (q *jobQueue) grantTurns() {
	if len(q.turns) == 0 || q.stopped {
		return
	}
	free, prefetch := q.capacity()
	// Wait for more capacity if it is small or about to grow, because each poll costs the broker a commit.
	if free <= prefetch/4 || len(q.jobs) > 0 && q.pace.isBrief(len(q.jobs)+q.followers) {
		return
	}
	share := max(1, (q.concurrency+prefetch)/max(1, q.backlogs))
	q.turns = slices.DeleteFunc(q.turns, func(s *shardQueue) bool {
		turn := pollTurn{records: min(free, share, q.concurrency+q.maxPrefetch-s.unfinished), runLength: q.pace.runLength(q.maxPrefetch), wait: consumeWait}
		if turn.records <= 0 || s.unfinishedBytes >= maxPrefetchBytes || s.outcomes.len() >= wire.MaxGroupBatch {
			return false
		}
		if s.backlog {
			turn.wait, s.reserved, s.reservedAt = 0, turn.records, time.Now()
			q.reserved, free = q.reserved+turn.records, free-turn.records
		}
		s.turn <- turn
		return true
	})
}

func (q *jobQueue) endReservation(s *shardQueue) {
	q.reserved -= s.reserved
	s.reserved = 0
}

// admit ends a poll for the requested number of records. It queues the jobs that can start soon and releases the rest.
func (q *jobQueue) admit(s *shardQueue, jobs []job, requested int, lost uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.endReservation(s)
	s.lost += lost
	free, prefetch := q.capacity()
	free += prefetch / 2 // the estimate may have fallen during the poll
	now, surplus := time.Now(), false
	for i := range jobs {
		j := &jobs[i]
		j.claimedAt, j.queuedAt = now, now
		s.unfinished++
		s.unfinishedBytes += j.size
		q.countFollowers(s, j.run.remaining())
		if j.risky() && len(q.jobs)+q.occupied >= q.concurrency {
			q.pace.reset()
			free = 0
		}
		if free <= 0 || q.stopped {
			q.release(j)
			surplus = true
			continue
		}
		q.jobs = append(q.jobs, j)
		free--
		q.runnable.Signal()
	}
	q.admitRuns(jobs, free)
	if len(jobs) > 0 && jobs[0].terms.visibility/6 < q.interval {
		q.interval = max(jobs[0].terms.visibility/6, time.Millisecond)
		sleep.Wake(q.wakeMaintenance)
	}
	// A single shard competes with no other, so it can always wait at the broker.
	backlog := len(q.shards) > 1 && (surplus || len(jobs) > 0 && len(jobs) >= requested)
	if backlog && !s.backlog {
		q.backlogs++
	} else if !backlog && s.backlog {
		q.backlogs--
	}
	s.backlog = backlog
	q.grantTurns()
}

// take frees a slot and waits for its next job. It returns nil if the queue has stopped.
func (q *jobQueue) take(handlers context.Context, w *slot) *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.job != nil {
		if q.isolated == w {
			q.isolated = nil
			q.runnable.Broadcast()
		}
		if !w.job.done {
			q.continueRun(w)
		}
		w.job = nil
		q.occupied--
		q.grantTurns()
	}
	for !q.stopped && !q.mayStart() {
		q.runnable.Wait()
	}
	if q.stopped {
		return nil
	}
	j := q.jobs[0]
	q.jobs[0], q.jobs = nil, q.jobs[1:]
	if w.job, w.startedAt = j, time.Now(); j.suspect {
		q.isolated = w
	}
	q.occupied++
	if len(q.jobs) == 0 {
		q.grantTurns()
	}
	j.Lost, j.shard.lost = j.shard.lost, 0
	if w.ctx == nil || w.ctx.Err() != nil {
		w.ctx, w.cancel = context.WithCancelCause(handlers)
	}
	return j
}

// finish records the result of a slot's job. The slot then pauses for the returned time, or until the channel is closed.
func (q *jobQueue) finish(w *slot, r result, took time.Duration) (pause time.Duration, recovered <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j := w.job
	if r.succeeded && j.run.remaining() > 0 {
		q.advanceRun(j, r.outcome, took)
	} else {
		q.settle(j, r.outcome)
	}
	if !j.risky() {
		q.pace.handled(took)
	}
	if r.failed {
		pause = q.pace.failed(j.Attempts)
	} else if r.succeeded && q.pace.succeeded() {
		close(q.recovered)
		q.recovered = make(chan struct{})
	}
	return pause, q.recovered
}

func (q *jobQueue) release(j *job) { q.settle(j, j.outcome(wire.GroupActionRelease)) }

func (q *jobQueue) releaseQueued() {
	for _, j := range q.jobs {
		q.release(j)
	}
	q.jobs = nil
}

func (q *jobQueue) settle(j *job, outcome wire.GroupRange) {
	s := j.shard
	if j.run.remaining() > 0 {
		q.abandonRun(j)
	}
	j.done = true
	s.unfinished--
	s.unfinishedBytes -= j.size
	switch {
	case outcome.Action == wire.GroupActionRelease:
		s.outcomes.releases = append(s.outcomes.releases, j)
	case outcome.Action == wire.GroupActionGiveUp && !j.terms.hasPolicy:
		s.outcomes.deadLetters = append(s.outcomes.deadLetters, j)
	default:
		s.outcomes.ranges = appendRange(s.outcomes.ranges, outcome)
	}
	sleep.Wake(s.wakeSettle)
}

// confirm adds ranges to a shard's outcomes. The channel receives a value when the broker has applied all outcomes.
func (q *jobQueue) confirm(s *shardQueue, ranges ...wire.GroupRange) <-chan map[uint64]int {
	q.mu.Lock()
	defer q.mu.Unlock()
	confirmed := make(chan map[uint64]int, 1)
	s.outcomes.ranges, s.outcomes.waiters = append(s.outcomes.ranges, ranges...), append(s.outcomes.waiters, confirmed)
	sleep.Wake(s.wakeSettle)
	return confirmed
}

// takeOutcomes returns a shard's unsent outcomes. No extension of the shard's claims may be in flight.
func (q *jobQueue) takeOutcomes(s *shardQueue) outcomeBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := s.outcomes
	s.outcomes = outcomeBatch{}
	for _, j := range batch.releases {
		release := j.outcome(wire.GroupActionRelease)
		release.Deadline = j.deadline
		batch.ranges = appendRange(batch.ranges, release)
	}
	q.grantTurns()
	return batch
}

// stop releases the queued jobs and those that are admitted later. Running jobs continue.
func (q *jobQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.releaseQueued()
	q.runnable.Broadcast()
}
