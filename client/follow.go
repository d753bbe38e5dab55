package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

// followInterval is how often FollowShards looks up the shard count.
const followInterval = time.Second

// FollowShards yields a subscription to each shard that is added to a stream, within about a second. known is the
// number of shards that the caller already reads. config returns the configuration for a shard, in which Shard and
// Start are overridden: each subscription starts at its shard's oldest retained record. The caller must close the
// subscriptions.
//
// Transient errors are retried. The sequence ends with an error when ctx ends or a request fails permanently. It does
// not end when the stream is deleted, which the subscriptions report.
func (c *Client) FollowShards(ctx context.Context, s Stream, known uint32, config func(shard uint32) SubscribeConfig) iter.Seq2[*Subscription, error] {
	return func(yield func(*Subscription, error) bool) {
		if err := s.validate(); err != nil {
			yield(nil, err)
			return
		}
		tick := time.NewTicker(followInterval)
		defer tick.Stop()
		for next := known; ; {
			select {
			case <-tick.C:
			case <-ctx.Done():
				yield(nil, ctx.Err())
				return
			}
			shards, err := c.Shards(ctx, s)
			if err != nil && !retryable(err) {
				yield(nil, err)
				return
			}
			for ; next < shards.Count; next++ {
				sub, err := c.subscribeAdded(ctx, s, next, config(next))
				if !yield(sub, err) || err != nil {
					return
				}
			}
		}
	}
}

// subscribeAdded subscribes to a new shard, and retries for up to cfg.ResumeTimeout.
func (c *Client) subscribeAdded(ctx context.Context, s Stream, shard uint32, cfg SubscribeConfig) (*Subscription, error) {
	cfg.Shard, cfg.Start = shard, Earliest()
	setDefault(&cfg.ResumeTimeout, DefaultResumeTimeout)
	r, began := backoff.New(), time.Now()
	for {
		sub, err := c.Subscribe(ctx, s, cfg)
		if err == nil {
			return sub, nil
		}
		// A broker that has not learned of the shard yet rejects its number.
		e, ok := errors.AsType[*Error](err)
		transient := retryable(err) || ok && e.Code == wire.CodeInvalidRequest
		if !transient || time.Since(began) > cfg.ResumeTimeout {
			return nil, fmt.Errorf("subscribe to added shard %d: %w", shard, err)
		}
		if err := r.Wait(ctx, askedWait(err)); err != nil {
			return nil, err
		}
	}
}
