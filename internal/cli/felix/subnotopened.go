package felix

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// Scripts use short timeouts on healthy streams, so a --timeout that expires before the subscription is open is not a
// failure by itself. But a broker holds a request for an unavailable shard for several seconds before it rejects it, and
// such a stream must not look empty. If there was no rejection, a probe of the shards tells the two cases apart.

const (
	// shardProbeTimeout is how long a shard may take to respond before it counts as unavailable.
	shardProbeTimeout = 5 * time.Second
	// maxShardProbes limits the probes in flight.
	maxShardProbes = 32
)

func (r *subRun) setLastRetried(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastRetried = err
}

// notOpenedError returns the cause if --timeout expired before every shard was open. If the broker was only slow, it
// prints a notice and returns nil. what names the part that did not open.
func (r *subRun) notOpenedError(ctx context.Context, what string) error {
	if !errors.Is(context.Cause(ctx), errIdle) {
		return nil
	}
	r.mu.Lock()
	cause := r.lastRetried
	r.mu.Unlock()
	if cause == nil {
		cause = r.probe()
	}
	if cause != nil {
		return fmt.Errorf("%s did not open within %s: %w", what, term.Duration(r.opts.timeout), cause)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notice("%s did not open within %s", what, term.Duration(r.opts.timeout))
	return nil
}

// probeShards returns an error if one of the shards that the command reads is unavailable.
func (r *subRun) probeShards(ctx context.Context, c *client.Client, shards uint32) error {
	if r.opts.shard >= 0 {
		return r.probeShard(ctx, c, uint32(r.opts.shard))
	}
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(maxShardProbes)
	for shard := range shards {
		probes.Go(func() error { return r.probeShard(ctx, c, shard) })
	}
	return probes.Wait()
}

// probeShard returns an error if a request to the shard times out or fails transiently. Any other error, as from a
// broker that lacks the request, does not show that the shard is unavailable.
func (r *subRun) probeShard(ctx context.Context, c *client.Client, shard uint32) error {
	ctx, cancel := context.WithTimeout(ctx, shardProbeTimeout)
	defer cancel()
	switch err := r.requestShard(ctx, c, shard); {
	case err == nil || errors.Is(ctx.Err(), context.Canceled):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("shard %d does not respond; run 'felix stream describe' for the cause", shard)
	case errors.Is(err, client.ErrRetryable) || errors.As(err, new(*client.ConnectError)):
		return fmt.Errorf("shard %d: %w", shard, err)
	}
	return nil
}

// requestShard sends a request that needs only the subscription's permission, because brokers authorize before they route.
func (r *subRun) requestShard(ctx context.Context, c *client.Client, shard uint32) error {
	if r.opts.group != "" {
		_, err := c.Group(r.stream, r.opts.group).Describe(ctx, shard)
		return err
	}
	_, _, err := c.Read(ctx, r.stream, client.ReadConfig{Shard: shard, From: 1, End: 1, Keys: r.opts.keys}) // an empty range
	return err
}
