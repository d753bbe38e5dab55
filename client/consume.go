package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// ConsumeConfig configures Consume. The zero value handles one record at a time.
type ConsumeConfig struct {
	// Concurrency is the number of handler calls that can run at once. Defaults to 1.
	Concurrency int
	// MaxPrefetch limits the records of each shard that are claimed in addition to Concurrency. Within this limit, Consume
	// claims about half a second of work. Defaults to 3000. A negative value disables prefetching.
	MaxPrefetch int
	// Visibility is the length of a claim, and thus the delay before the records of a crashed consumer are redelivered.
	// Consume extends its claims, so a handler can run for longer. Defaults to 30s. It must be between 100ms and 12h.
	Visibility time.Duration
	// RetryDelay is the delay before a record is redelivered after its handler failed. Defaults to 1s.
	RetryDelay time.Duration
	// MaxAttempts is the number of deliveries after which a record becomes a dead letter. Defaults to 5.
	MaxAttempts uint32
	// Metadata fills in Delivery.Metadata.
	Metadata bool
	// OnError, if set, receives the broker and network errors that Consume retries. It may be called concurrently.
	OnError func(error)
}

const (
	// consumeWait is short so that Consume can let its last poll finish. The records of a cancelled poll could stay claimed.
	consumeWait = time.Second
	// lastPollTimeout limits that wait if the broker is unresponsive.
	lastPollTimeout = 5 * time.Second
)

// consumer is one call of Consume.
type consumer struct {
	group *Group
	cfg   ConsumeConfig
	jobs  chan *job
	fail  context.CancelCauseFunc
}

// Consume passes the records of all shards of a stream, including shards added later, to handle. Consumers with the
// same group name share the records. A new group starts at the oldest record. Delivery is at least once and unordered.
//
// If handle returns nil, the record is acknowledged in the background. If it returns an error, the record is
// redelivered after cfg.RetryDelay.
//
// When ctx ends, Consume waits for running handlers, sends the remaining acknowledgements, releases all other records
// without counting their delivery, and returns nil. It retries transient errors indefinitely. It returns an error if
// the stream is deleted, a request is rejected permanently, or the last acknowledgements cannot be confirmed.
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
		return cause
	}
	return err
}

// run consumes until ctx ends, and then stops polling, handling and settling in that order.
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
		s := &shardConsumer{consumer: k, index: index, capacity: make(chan struct{}, 1), unsent: make(chan struct{}, 1)}
		shards = append(shards, s)
		polling.Go(func() { s.pollLoop(ctx, polls) })
		settling.Go(func() {
			if s.settleErr = s.settleLoop(settles, handled); s.settleErr != nil {
				k.fail(s.settleErr)
			}
		})
	})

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

// followShards calls start once for each shard, until ctx ends.
func (k *consumer) followShards(ctx context.Context, start func(shard uint32)) {
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	for known := uint32(0); ctx.Err() == nil; {
		shards, err := k.group.client.Shards(ctx, k.group.stream)
		switch {
		case err == nil || ctx.Err() != nil:
		case !retryable(err) || known == 0 && codeOf(err) == wire.CodeNotFound:
			k.fail(err)
		case known == 0: // later, the polls report errors
			k.report(err)
		}
		for ; known < shards.Count; known++ {
			start(known)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (k *consumer) report(err error) {
	if k.cfg.OnError != nil {
		k.cfg.OnError(err)
	}
}
