package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

// ConsumeConfig configures Consume. The zero value handles one record at a time.
type ConsumeConfig struct {
	// Concurrency is the number of handler calls that can run at once. Defaults to 1.
	Concurrency int
	// MaxPrefetch is the number of records per shard that Consume may claim in addition to Concurrency. Within this
	// limit, Consume claims about half a second of work. Defaults to 3000. A negative value disables prefetching.
	MaxPrefetch int
	// Visibility is the length of a claim, which reserves a record for this consumer. The records of a crashed consumer
	// are redelivered after this delay. Consume extends its claims, so a handler can run for longer. Defaults to 30s.
	// It must be between 100ms and 12h.
	Visibility time.Duration
	// RetryDelay is the delay before a record is redelivered after its handler failed. Defaults to 1s.
	RetryDelay time.Duration
	// MaxAttempts is the number of deliveries after which a record becomes a dead letter. Defaults to 5.
	MaxAttempts uint32
	// Metadata requests each record's metadata in Delivery.Metadata.
	Metadata bool
	// OnError, if set, receives the broker and network errors that Consume retries. It may be called concurrently.
	OnError func(error)
	// OnResumed, if set, is called when a request for a shard succeeds after OnError. It may be called concurrently.
	OnResumed func(shard uint32)
	// OnReady, if set, is called once for each shard, after its first successful poll. It may be called concurrently.
	OnReady func(shard uint32)
}

const (
	// consumeWait is the duration of a long poll. It is short so that Consume can let its last poll finish, because the
	// records of a cancelled poll could stay claimed.
	consumeWait = time.Second
	// lastPollTimeout is how long a stopping Consume waits for its last polls before it cancels them.
	lastPollTimeout = 5 * time.Second
)

type consumer struct {
	group *Group
	cfg   ConsumeConfig
	jobs  chan *job
	fail  context.CancelCauseFunc
	// incarnation distinguishes the stream from recreated streams of the same name. It is taken from the first poll
	// response that includes it, and all later requests apply only to that incarnation.
	incarnation atomic.Pointer[string]
}

// Consume passes the records of all shards of a stream, including shards added later, to handle. Consumers with the
// same group name share the records. A new group starts at the oldest record. Delivery is at least once and unordered.
//
// If handle returns nil, the record is acknowledged in the background. If it returns an error, the record is
// redelivered after cfg.RetryDelay.
//
// When ctx ends, Consume waits for running handlers, sends the remaining acknowledgements, releases all other records
// without counting their delivery, and returns nil. It retries transient errors indefinitely. It returns an error if
// the stream is deleted, a request is rejected permanently, or the last acknowledgements cannot be confirmed. If
// Config.Device is set, it also waits for Config.TokenSource or TokenFile to replace an expired token.
func (c *Client) Consume(ctx context.Context, s Stream, group string, cfg ConsumeConfig, handle func(context.Context, Delivery) error) error {
	if cfg.Concurrency < 0 || cfg.RetryDelay < 0 {
		return errors.New("felix: ConsumeConfig.Concurrency and RetryDelay cannot be negative")
	}
	if cfg.Visibility != 0 && (cfg.Visibility < 100*time.Millisecond || cfg.Visibility > 12*time.Hour) {
		return errors.New("felix: ConsumeConfig.Visibility must be between 100ms and 12h")
	}
	if err := s.validate(); err != nil {
		return err
	}
	setDefault(&cfg.Concurrency, 1)
	setDefault(&cfg.MaxPrefetch, 3000)
	setDefault(&cfg.Visibility, 30*time.Second)
	setDefault(&cfg.RetryDelay, time.Second)

	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	k := &consumer{group: c.Group(s, group), cfg: cfg, jobs: make(chan *job, 4096), fail: fail}
	err := k.run(running, handle)
	if cause := context.Cause(running); !errors.Is(cause, context.Cause(ctx)) {
		return c.explainExpiry(cause)
	}
	return err
}

// run consumes until ctx ends. It then stops polling, waits for the handlers and sends the remaining acknowledgements.
func (k *consumer) run(ctx context.Context, handle func(context.Context, Delivery) error) error {
	polls, cancelPolls := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelPolls()
	settles, cancelSettles := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelSettles()

	var polling, handling, settling sync.WaitGroup
	for range k.cfg.Concurrency {
		handling.Go(func() {
			for j := range k.jobs {
				j.run(ctx, handle)
			}
		})
	}
	var shards []*shardConsumer
	handled := make(chan struct{})
	k.followShards(ctx, func(index uint32) {
		s := &shardConsumer{consumer: k, index: index, wakePoll: make(chan struct{}, 1), wakeSettle: make(chan struct{}, 1)}
		shards = append(shards, s)
		polling.Go(func() { s.pollLoop(ctx, polls) })
		settling.Go(func() {
			if s.settleErr = s.settleLoop(settles, handled); s.settleErr != nil {
				k.fail(s.settleErr)
			}
		})
	})

	if len(k.group.client.Connections()) == 0 {
		cancelPolls() // no response can arrive, so do not delay the stop during an outage
	}
	defer time.AfterFunc(lastPollTimeout, cancelPolls).Stop()
	polling.Wait()
	close(k.jobs)
	handling.Wait()
	close(handled)
	defer time.AfterFunc(k.group.client.cfg.RequestTimeout, cancelSettles).Stop()
	settling.Wait()
	var errs []error
	for _, s := range shards {
		errs = append(errs, s.settleErr)
	}
	return errors.Join(errs...)
}

// followShards calls start once for each shard, including shards that are added later, until ctx ends.
func (k *consumer) followShards(ctx context.Context, start func(shard uint32)) {
	watch := k.group.client.newShardWatch(k.group.stream)
	defer watch.stop()
	for known := uint32(0); ctx.Err() == nil; {
		count, err := watch.next(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
		case !k.transient(err) || known == 0 && codeOf(err) == wire.CodeNotFound:
			k.fail(err)
		case known == 0: // after the first success, the shards' poll loops report errors instead
			k.reportError(err)
		}
		for ; known < count; known++ {
			start(known)
		}
	}
}

func (k *consumer) transient(err error) bool {
	c := k.group.client
	policy := c.newRetryPolicy(c.resumeTimeout(0), 0)
	return policy.transient(err)
}

func (k *consumer) reportError(err error) {
	if k.cfg.OnError != nil {
		k.cfg.OnError(err)
	}
}

const (
	// maxPrefetchBytes limits the bytes of a shard's claimed but unhandled records. Polling pauses at this limit.
	maxPrefetchBytes = 16 << 20
	// prefetchPeriod is the interval over which finished jobs are counted. The last two counts set the prefetch size.
	prefetchPeriod = 250 * time.Millisecond
	// catalogDelay is how long Consume retries errors about an unknown stream or shard, which a broker may not have
	// learned of yet. After that, Consume fails.
	catalogDelay = 3 * time.Second
)

// job is a claimed record that is passed to a handler.
type job struct {
	Delivery
	shard     *shardConsumer
	size      int         // bytes of the payload and metadata
	claimLost atomic.Bool // the broker reported the claim as stale, so the handler is skipped
	done      bool        // the record's outcome is decided; guarded by shard.mu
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
	if ctx.Err() == nil && !j.claimLost.Load() {
		if err := handle(ctx, j.Delivery); err == nil {
			r.Action, r.Attempts = wire.GroupActionAck, 0
		} else if ctx.Err() == nil {
			r.Action, r.Millis = wire.GroupActionNack, ceilMillis(j.shard.cfg.RetryDelay)
		}
	}
	j.shard.finish(j, r)
}

// shardConsumer claims the records of one shard and settles them, that is, acknowledges, nacks or releases them.
type shardConsumer struct {
	*consumer
	index                uint32
	wakePoll, wakeSettle chan struct{}
	settleErr            error

	mu              sync.Mutex
	claimed         []*job // unfinished jobs, plus jobs that finished since the last poll
	unfinished      int
	unfinishedBytes int // total size of the unfinished jobs
	outcomes        []wire.GroupRange
	recentFinished  [2]int // number of jobs finished in the current and the previous prefetchPeriod
	periodEnd       time.Time
}

// pollLoop claims records until ctx ends. Polls use the second context, so that the last poll can finish after that.
func (s *shardConsumer) pollLoop(ctx, requests context.Context) {
	// The first poll does not wait, so that the consumer learns the incarnation of its stream immediately.
	opts := PollOptions{Visibility: s.cfg.Visibility, MaxAttempts: s.cfg.MaxAttempts, Metadata: s.cfg.Metadata}
	for ctx.Err() == nil {
		if opts.MaxRecords = s.recordsToClaim(time.Now()); opts.MaxRecords <= 0 {
			select {
			case <-s.wakePoll:
			case <-ctx.Done():
			}
			continue
		}
		if err := s.retry(ctx, func() error { return s.poll(requests, opts) }); err != nil {
			s.fail(err)
		} else if opts.Wait == 0 {
			opts.Wait = consumeWait
			if s.cfg.OnReady != nil {
				s.cfg.OnReady(s.index)
			}
		}
	}
}

// poll claims records and dispatches them. It returns an error if the stream has been recreated since the first poll.
func (s *shardConsumer) poll(ctx context.Context, opts PollOptions) error {
	deliveries, incarnation, err := s.group.poll(ctx, s.ref(), opts)
	if incarnation != "" {
		if s.incarnation.Load() == nil {
			s.incarnation.CompareAndSwap(nil, new(incarnation))
		}
		if *s.incarnation.Load() != incarnation { // the stream was recreated after another shard's first poll
			return &Error{Code: wire.CodeNotFound, Retry: wire.RetryFatal, Message: "stream was deleted: " + s.group.stream.String()}
		}
	}
	s.dispatch(deliveries)
	return err
}

func (s *shardConsumer) ref() wire.GroupRef {
	if incarnation := s.incarnation.Load(); incarnation != nil {
		return s.group.refForIncarnation(*incarnation, s.index)
	}
	return s.group.ref(s.index)
}

// recordsToClaim returns the number of records to request in the next poll. If the handlers are slow, nothing is
// prefetched, which leaves the backlog to other consumers.
func (s *shardConsumer) recordsToClaim(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.After(s.periodEnd) {
		s.recentFinished, s.periodEnd = [2]int{0, s.recentFinished[0]}, now.Add(prefetchPeriod)
	}
	if s.unfinishedBytes >= maxPrefetchBytes || len(s.outcomes) >= wire.MaxGroupBatch {
		return 0
	}
	prefetch := max(0, min(s.recentFinished[0]+s.recentFinished[1]-s.cfg.Concurrency, s.cfg.MaxPrefetch))
	return s.cfg.Concurrency + prefetch - s.unfinished
}

func (s *shardConsumer) dispatch(deliveries []Delivery) {
	jobs := make([]job, len(deliveries))
	s.mu.Lock()
	s.claimed = slices.DeleteFunc(s.claimed, func(j *job) bool { return j.done })
	for i := range jobs {
		jobs[i].Delivery, jobs[i].shard, jobs[i].size = deliveries[i], s, deliverySize(&deliveries[i]) //nolint:gosec // both slices have the same length
		s.claimed = append(s.claimed, &jobs[i])
		s.unfinishedBytes += jobs[i].size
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
	s.unfinishedBytes -= j.size
	s.recentFinished[0]++
	s.outcomes = appendRange(s.outcomes, outcome)
	s.mu.Unlock()
	signal(s.wakePoll)
	signal(s.wakeSettle)
}

// appendRange appends r, which covers one record, to ranges. It merges r into the last range if possible.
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

// settleLoop sends the handlers' results to the broker and extends claims, until the handled channel is closed. Results
// are batched while a request is in flight.
func (s *shardConsumer) settleLoop(ctx context.Context, handled <-chan struct{}) error {
	tick := time.NewTicker(s.cfg.Visibility / 3)
	defer tick.Stop()
	for last := false; !last; {
		var err error
		select {
		case <-tick.C:
			err = s.extendClaims(ctx)
		case <-s.wakeSettle:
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
	signal(s.wakePoll)
	_, err := s.settle(ctx, ranges) // stale claims need no action, because the broker redelivers their records
	return err
}

func (s *shardConsumer) extendClaims(ctx context.Context) error {
	s.mu.Lock()
	jobs := slices.DeleteFunc(slices.Clone(s.claimed), func(j *job) bool { return j.done || j.claimLost.Load() })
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
			j.claimLost.Store(true)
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
			response, err = call[*wire.GroupSettled](ctx, s.group.client, &wire.GroupSettle{GroupRef: s.ref(), Ranges: ranges[:n]})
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
	reported := false
	for r := backoff.New(); ; {
		err := request()
		if err == nil {
			if reported && s.cfg.OnResumed != nil {
				s.cfg.OnResumed(s.index)
			}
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
		case !s.transient(err):
			return err
		default:
			unknownSince, reported = time.Time{}, true
			s.reportError(s.group.client.explainExpiry(err))
		}
		if r.Wait(ctx, retryAfterOf(err)) != nil {
			return err
		}
	}
}
