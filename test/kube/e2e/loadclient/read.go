package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/client"
)

// subscriber receives one shard, starting at the offset that was latest when the run began.
type subscriber struct {
	run         *run
	client      *client.Client
	stream      client.Stream
	shard       uint32
	sub         *client.Subscription
	startOffset uint64
}

func (r *run) subscribe(ctx context.Context, c *client.Client, stream client.Stream, shards uint32) ([]*subscriber, error) {
	var readers []*subscriber
	for shard := range shards {
		rd := &subscriber{run: r, client: c, stream: stream, shard: shard}
		sub, err := c.Subscribe(ctx, stream, client.SubscribeConfig{
			Start: client.Latest(), Shard: shard, ResumeTimeout: r.timeout,
			OnLost:    func(err error) { r.warn("reader %d lost its stream: %v", shard, err) },
			OnResumed: func(resumed client.Resumed) { r.recordResume(int(shard), resumed) },
		})
		if err != nil {
			return nil, fmt.Errorf("shard %d: %w", shard, err)
		}
		rd.sub, rd.startOffset = sub, sub.StartOffset()
		readers = append(readers, rd)
	}
	return readers, nil
}

// read receives records until ctx ends. It returns an error if the subscription ends earlier.
func (rd *subscriber) read(ctx context.Context) error {
	defer func() { _ = rd.sub.Close() }()
	var last time.Time
	for {
		events, err := rd.sub.NextBatch(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("shard %d: %w", rd.shard, err)
		}
		now := time.Now()
		for _, e := range events {
			rd.run.ledger.Read(e.Payload, e.Offset, e.Gap)
		}
		if !last.IsZero() {
			rd.run.recordPause(int(rd.shard), last, now)
		}
		last = now
	}
}

// audit rereads the run's records through new subscriptions. The records must match the live deliveries even if the
// shards' leaders have changed.
func (r *run) audit(ctx context.Context, readers []*subscriber) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	audit := r.ledger.Audit()
	for _, rd := range readers {
		end := rd.sub.Position()
		if end == rd.startOffset {
			continue
		}
		sub, err := rd.client.Subscribe(ctx, rd.stream, client.SubscribeConfig{
			Start: client.At(rd.startOffset), Shard: rd.shard, ResumeTimeout: r.timeout,
		})
		if err != nil {
			return fmt.Errorf("reading shard %d again: %w", rd.shard, err)
		}
		for sub.Position() < end {
			events, err := sub.NextBatch(ctx)
			if err != nil {
				return errors.Join(fmt.Errorf("reading shard %d again: %w", rd.shard, err), sub.Close())
			}
			for _, e := range events {
				audit.Take(e.Payload, e.Offset)
			}
		}
		_ = sub.Close() // Close never fails
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.audited, r.auditLost = audit.Read, audit.Lost()
	r.auditFaults = [2]uint64{audit.Repeated, audit.Misplaced}
	return nil
}
