package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

const (
	// maxPrefetchBytes stops polling a shard until handlers have caught up.
	maxPrefetchBytes = 16 << 20
	// prefetchPeriod is half of the time over which the handlers' rate is measured.
	prefetchPeriod = 250 * time.Millisecond
	// catalogDelay is how long a broker may take to learn of a new stream or shard.
	catalogDelay = 3 * time.Second
)

// job is a claimed record.
type job struct {
	Delivery
	shard *shardConsumer
	size  int         // bytes of the payload and metadata
	lost  atomic.Bool // the claim has ended
	done  bool        // guarded by shard.mu
}

func deliverySize(d *Delivery) int {
	n := len(d.Payload)
	if m := d.Metadata; m != nil {
		n += len(m.Key) + len(m.Publisher)
		for _, h := range m.Headers {
			n += len(h.Name) + len(h.Value)
		}
	}
	return n
}

func (j *job) run(ctx context.Context, handle func(context.Context, Delivery) error) {
	r := wire.GroupRange{Action: wire.GroupActionRelease, Offset: j.Offset, Count: 1, Attempts: j.Attempts}
	if ctx.Err() == nil && !j.lost.Load() {
		if err := handle(ctx, j.Delivery); err == nil {
			r.Action, r.Attempts = wire.GroupActionAck, 0
		} else if ctx.Err() == nil {
			r.Action, r.Millis = wire.GroupActionNack, ceilMillis(j.shard.cfg.RetryDelay)
		}
	}
	j.shard.finish(j, r)
}

// shardConsumer claims and settles the records of one shard.
type shardConsumer struct {
	*consumer
	index            uint32
	capacity, unsent chan struct{} // wake pollLoop and settleLoop
	settleErr        error

	mu         sync.Mutex
	claimed    []*job // includes jobs that finished since the last poll
	unfinished int
	bytes      int // total size of the unfinished jobs
	outcomes   []wire.GroupRange
	recent     [2]int // jobs finished in this prefetchPeriod and the previous one
	periodEnd  time.Time
}

// pollLoop claims records until ctx ends. Polls use the requests context, which ends later.
func (s *shardConsumer) pollLoop(ctx, requests context.Context) {
	opts := PollOptions{Wait: consumeWait, Visibility: s.cfg.Visibility, MaxAttempts: s.cfg.MaxAttempts, Metadata: s.cfg.Metadata}
	for ctx.Err() == nil {
		if opts.MaxRecords = s.recordsToClaim(time.Now()); opts.MaxRecords <= 0 {
			select {
			case <-s.capacity:
			case <-ctx.Done():
			}
			continue
		}
		err := s.retry(ctx, func() error {
			deliveries, err := s.group.Poll(requests, s.index, opts)
			s.dispatch(deliveries)
			return err
		})
		if err != nil {
			s.fail(err)
		}
	}
}

// recordsToClaim returns the size of the next poll. Slow handlers prefetch nothing, which leaves the backlog to other
// consumers.
func (s *shardConsumer) recordsToClaim(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.After(s.periodEnd) {
		s.recent, s.periodEnd = [2]int{0, s.recent[0]}, now.Add(prefetchPeriod)
	}
	if s.bytes >= maxPrefetchBytes || len(s.outcomes) >= wire.MaxGroupBatch {
		return 0
	}
	prefetch := max(0, min(s.recent[0]+s.recent[1]-s.cfg.Concurrency, s.cfg.MaxPrefetch))
	return s.cfg.Concurrency + prefetch - s.unfinished
}

func (s *shardConsumer) dispatch(deliveries []Delivery) {
	jobs := make([]job, len(deliveries))
	s.mu.Lock()
	s.claimed = slices.DeleteFunc(s.claimed, func(j *job) bool { return j.done })
	for i := range jobs {
		jobs[i].Delivery, jobs[i].shard, jobs[i].size = deliveries[i], s, deliverySize(&deliveries[i]) //nolint:gosec // both slices have the same length
		s.claimed = append(s.claimed, &jobs[i])
		s.bytes += jobs[i].size
	}
	s.unfinished += len(jobs)
	s.mu.Unlock()
	for i := range jobs {
		s.jobs <- &jobs[i]
	}
}

func (s *shardConsumer) finish(j *job, outcome wire.GroupRange) {
	s.mu.Lock()
	j.done = true
	s.unfinished--
	s.bytes -= j.size
	s.recent[0]++
	s.outcomes = appendRange(s.outcomes, outcome)
	s.mu.Unlock()
	wakeLoop(s.capacity)
	wakeLoop(s.unsent)
}

func wakeLoop(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// appendRange adds a range of one record, and merges it with the last range if possible.
func appendRange(ranges []wire.GroupRange, r wire.GroupRange) []wire.GroupRange {
	if n := len(ranges); n > 0 {
		last := &ranges[n-1]
		if last.Action == r.Action && last.Attempts == r.Attempts && last.Offset+uint64(last.Count) == r.Offset && last.Count < wire.MaxGroupBatch {
			last.Count++
			return ranges
		}
	}
	return append(ranges, r)
}

// settleLoop sends outcomes and extends claims. Outcomes accumulate while a request is in flight.
func (s *shardConsumer) settleLoop(ctx context.Context, handled <-chan struct{}) error {
	tick := time.NewTicker(s.cfg.Visibility / 3)
	defer tick.Stop()
	for last := false; !last; {
		var err error
		select {
		case <-tick.C:
			err = s.extendClaims(ctx)
		case <-s.unsent:
			err = s.sendOutcomes(ctx)
		case <-handled:
			last, err = true, s.sendOutcomes(ctx)
		}
		if err != nil {
			return fmt.Errorf("acknowledge records of shard %d: %w", s.index, err)
		}
	}
	return nil
}

func (s *shardConsumer) sendOutcomes(ctx context.Context) error {
	s.mu.Lock()
	ranges := s.outcomes
	s.outcomes = nil
	s.mu.Unlock()
	wakeLoop(s.capacity)
	_, err := s.settle(ctx, ranges) // the broker redelivers records with stale claims
	return err
}

func (s *shardConsumer) extendClaims(ctx context.Context) error {
	s.mu.Lock()
	jobs := slices.DeleteFunc(slices.Clone(s.claimed), func(j *job) bool { return j.done || j.lost.Load() })
	s.mu.Unlock()
	var ranges []wire.GroupRange
	for _, j := range jobs {
		ranges = appendRange(ranges, wire.GroupRange{
			Action: wire.GroupActionExtend, Offset: j.Offset, Count: 1, Attempts: j.Attempts, Millis: ceilMillis(s.cfg.Visibility),
		})
	}
	stale, err := s.settle(ctx, ranges)
	// A redelivered record can have two jobs, and then the earlier job has the stale claim.
	for _, j := range jobs {
		if stale[j.Offset] > 0 {
			stale[j.Offset]--
			j.lost.Store(true)
		}
	}
	return err
}

// settle sends ranges and returns the number of stale claims for each offset.
func (s *shardConsumer) settle(ctx context.Context, ranges []wire.GroupRange) (map[uint64]int, error) {
	stale := map[uint64]int{}
	for len(ranges) > 0 {
		n := 0
		for total := uint32(0); n < len(ranges) && total+ranges[n].Count <= wire.MaxGroupBatch; n++ {
			total += ranges[n].Count
		}
		var response *wire.GroupSettled
		err := s.retry(ctx, func() (err error) {
			response, err = call[*wire.GroupSettled](ctx, s.group.client, &wire.GroupSettle{GroupRef: s.group.ref(s.index), Ranges: ranges[:n]})
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, offset := range response.Stale {
			stale[offset]++
		}
		ranges = ranges[n:]
	}
	return stale, nil
}

// retry repeats a request until it succeeds, fails permanently or ctx ends.
func (s *shardConsumer) retry(ctx context.Context, request func() error) error {
	var unknownSince time.Time
	for r := backoff.New(); ; {
		err := request()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("no confirmation from the broker: %w", ErrOutcomeUnknown)
		}
		switch code := codeOf(err); {
		case code == wire.CodeNotFound, code == wire.CodeInvalidRequest && s.index > 0:
			if unknownSince.IsZero() {
				unknownSince = time.Now()
			} else if time.Since(unknownSince) > catalogDelay {
				return err
			}
		case !retryable(err):
			return err
		default:
			s.report(err)
		}
		if r.Wait(ctx, retryAfterOf(err)) != nil {
			return err
		}
	}
}
