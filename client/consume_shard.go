package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

const (
	// catalogDelay is how long Consume retries errors about an unknown stream or shard, which a broker may not have
	// learned of yet. After that, Consume fails, unless the broker confirms that it knows the stream's incarnation.
	catalogDelay = 3 * time.Second
	// maxSettleReasonBytes limits the total size of the reasons in one request.
	maxSettleReasonBytes = 256 << 10
)

// shardConsumer sends the requests for one shard. It claims records and settles them, that is, reports their outcomes.
type shardConsumer struct {
	*consumer
	index     uint32
	queued    *shardQueue
	settleErr error
	hasPolicy bool // the last poll returned a policy; used only by pollLoop
	// redial paces the polls that claim records. Acknowledgements never wait, because their claims would expire.
	redial redialTurn
}

// pollLoop claims records until ctx ends. Polls use the second context, so that the last poll can finish after that.
func (s *shardConsumer) pollLoop(ctx, requests context.Context) {
	// The first poll claims nothing. It returns the stream's incarnation and the group's policy. Its attempt limit keeps
	// a broker without policies from creating dead letters with its own, lower default.
	first := &wire.GroupPoll{MaxAttempts: cmp.Or(s.cfg.MaxAttempts, math.MaxUint32)}
	if err := s.retry(ctx, func() error { return s.poll(requests, first, nil) }); err != nil {
		s.fail(err)
		return
	}
	if s.cfg.OnReady != nil {
		s.cfg.OnReady(s.index)
	}
	for ctx.Err() == nil {
		if err := s.retry(ctx, func() error { return s.claim(ctx, requests) }); err != nil {
			s.fail(err)
		}
	}
}

// claim waits until the handlers have capacity, and polls once.
func (s *shardConsumer) claim(ctx, requests context.Context) error {
	if err := s.redial.await(ctx); err != nil {
		return err
	}
	turn, err := s.queue.awaitTurn(ctx, s.queued)
	if err != nil {
		return err
	}
	opts := PollOptions{
		MaxRecords: turn.records, Wait: turn.wait, Visibility: s.cfg.Visibility, MaxAttempts: s.cfg.MaxAttempts, Metadata: s.cfg.Metadata,
	}
	if !s.hasPolicy {
		opts.MaxAttempts = cmp.Or(opts.MaxAttempts, fallbackPolicy.MaxAttempts)
	}
	request := opts.request()
	request.Prefetch = s.hasPolicy
	if s.hasPolicy && turn.runLength > 1 {
		request.MaxRun = uint32(turn.runLength)
	}
	return s.poll(requests, request, &s.redial)
}

// poll claims records and queues them. It returns an error if the stream has been recreated since the first poll.
func (s *shardConsumer) poll(ctx context.Context, request *wire.GroupPoll, turn *redialTurn) error {
	request.GroupRef = s.ref()
	deliveries, response, err := s.group.poll(ctx, request, turn)
	if err == nil {
		err = s.checkIncarnation(response.Incarnation)
	}
	if err != nil {
		s.queue.admit(s.queued, nil, 0, 0)
		return err
	}
	s.hasPolicy = response.Policy != nil
	terms := &claimTerms{hasPolicy: s.hasPolicy, ordered: response.Ordered, visibility: fallbackPolicy.Visibility}
	if s.hasPolicy {
		terms.visibility = groupPolicyOf(response.Policy).Visibility
	}
	terms.visibility = cmp.Or(s.cfg.Visibility, terms.visibility)
	terms.keepsBlame = len(response.Suspects) > 0 && s.group.client.brokerKeepsBlame()
	if response.Lost > 0 && s.cfg.OnLost != nil {
		s.cfg.OnLost(s.index, response.Lost)
	}
	jobs := make([]job, len(deliveries))
	for i, d := range deliveries {
		_, suspect := slices.BinarySearch(response.Suspects, d.Offset)
		jobs[i] = job{Delivery: d, shard: s.queued, terms: terms, size: deliverySize(&d), suspect: suspect, deadline: response.Deadline}
	}
	jobs, err = joinRuns(jobs, deliveries, response.Runs)
	s.queue.admit(s.queued, jobs, int(request.MaxRecords), response.Lost)
	return err
}

func (s *shardConsumer) checkIncarnation(incarnation string) error {
	if incarnation == "" {
		return nil
	}
	if s.incarnation.Load() == nil {
		s.incarnation.CompareAndSwap(nil, new(incarnation))
	}
	if *s.incarnation.Load() != incarnation { // the stream was recreated after another shard's first poll
		return &Error{Code: wire.CodeNotFound, Retry: wire.RetryFatal, Message: "stream was deleted: " + s.group.stream.String()}
	}
	return nil
}

func (s *shardConsumer) ref() wire.GroupRef {
	if incarnation := s.incarnation.Load(); incarnation != nil {
		return s.group.refForIncarnation(*incarnation, s.index)
	}
	return s.group.ref(s.index)
}

// settleLoop sends the handlers' results to the broker and extends claims, until the handled channel is closed. Results
// are batched while a request is in flight.
func (s *shardConsumer) settleLoop(ctx context.Context, handled <-chan struct{}) error {
	for last := false; !last; {
		select {
		case <-s.queued.wakeSettle:
		case <-handled:
			last = true
		}
		err := s.sendOutcomes(ctx)
		if err == nil {
			err = s.extendClaims(ctx)
		}
		if err != nil {
			return fmt.Errorf("acknowledge records of shard %d: %w", s.index, err)
		}
	}
	return nil
}

func (s *shardConsumer) sendOutcomes(ctx context.Context) error {
	batch := s.queue.takeOutcomes(s.queued)
	for _, j := range batch.deadLetters {
		if err := s.deadLetter(ctx, j); err != nil {
			return err
		}
	}
	stale, _, err := s.settle(ctx, batch.ranges) // the broker redelivers the records of stale claims
	if err != nil {
		return err
	}
	if len(stale) > 0 {
		s.queue.endStaleRuns(s.queued, batch.ranges, stale)
	}
	for _, confirmed := range batch.waiters {
		confirmed <- stale
	}
	return nil
}

// deadLetter gives up on a record at a broker without policies. If the broker refuses, the record is retried.
func (s *shardConsumer) deadLetter(ctx context.Context, j *job) error {
	return s.retry(ctx, func() error {
		err := s.group.DeadLetter(ctx, j.Delivery)
		if codeOf(err) == wire.CodeLimitExceeded {
			s.reportError(err)
			err = s.group.Nack(ctx, j.Delivery, fallbackPolicy.MaxBackoff)
		}
		if code := codeOf(err); code == wire.CodeInvalidRequest && !isUnknownShard(err) || code == wire.CodeStaleClaim {
			return nil // the record is finished, or the group has been moved
		}
		if errors.Is(err, ErrOutcomeUnknown) {
			return &Error{Retry: wire.RetryNow, Message: "the dead letter was not confirmed", Err: err}
		}
		return err
	})
}

func (s *shardConsumer) extendClaims(ctx context.Context) error {
	jobs := s.queue.takeRenewals(s.queued)
	if len(jobs) == 0 {
		return nil
	}
	var ranges []wire.GroupRange
	for _, j := range jobs {
		ranges = appendRange(ranges, j.renewal)
	}
	stale, deadline, err := s.settle(ctx, ranges)
	if err == nil {
		s.queue.renewed(jobs, stale, deadline)
	}
	return err
}

// settle sends ranges and returns the number of stale claims for each offset, and the deadline of extended claims.
func (s *shardConsumer) settle(ctx context.Context, ranges []wire.GroupRange) (stale map[uint64]int, deadline uint64, _ error) {
	stale = map[uint64]int{}
	for len(ranges) > 0 {
		n := 0
		for total, text := uint32(0), 0; n < len(ranges) && total+ranges[n].Count <= wire.MaxGroupBatch && text < maxSettleReasonBytes; n++ {
			total, text = total+ranges[n].Count, text+len(ranges[n].Reason)
		}
		var response *wire.GroupSettled
		err := s.retry(ctx, func() (err error) {
			response, err = call[*wire.GroupSettled](ctx, s.group.client, &wire.GroupSettle{GroupRef: s.ref(), Ranges: ranges[:n]})
			return err
		})
		if err != nil {
			return nil, 0, err
		}
		for _, offset := range response.Stale {
			stale[offset]++
		}
		if len(response.Deferred) > 0 {
			s.reportError(&Error{
				Code: wire.CodeLimitExceeded, Retry: wire.RetryAfter, Reason: response.DeferredReason,
				Message: fmt.Sprintf("shard %d cannot store %d more dead letters, so their records will be retried; redrive or discard some",
					s.index, len(response.Deferred)),
			})
		}
		ranges, deadline = ranges[n:], response.Deadline
	}
	return stale, deadline, nil
}

// retry repeats a request until it succeeds, fails permanently or ctx ends.
func (s *shardConsumer) retry(ctx context.Context, request func() error) error {
	var unknownSince time.Time
	reported := false
	for r := backoff.New(); ; {
		identified := s.incarnation.Load() != nil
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
		case errors.Is(err, errNotRedialTurn):
			continue
		case isUnknownShard(err) && identified:
			// The request named the incarnation, and a stream never loses shards, so the broker's catalog lags.
			unknownSince, reported = time.Time{}, true
			s.reportError(err)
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

func isUnknownShard(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Reason == wire.ReasonUnknownShard
}
