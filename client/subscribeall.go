package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// StreamConfig configures a StreamSubscription.
type StreamConfig struct {
	// SubscribeConfig applies to every shard. Shard is ignored, and Start must not be an offset. The callbacks can run
	// concurrently, on other goroutines than the caller of Next.
	SubscribeConfig
	// Since, if set, replaces Start with the first record that was appended at or after that time.
	Since time.Time
	// Positions, if set, replaces Start and Since with an earlier result of StreamSubscription.Positions. Shards that
	// were added since then start at their oldest record.
	Positions []uint64
}

// ShardEvent is an event and the shard that it was read from.
type ShardEvent struct {
	Event
	Shard uint32
}

// StreamSubscription reads all shards of a stream, including those that are added later. Its methods are safe for
// concurrent use.
type StreamSubscription struct {
	events   chan shardDelivery
	lifetime context.Context // its cause is the error that ended the subscription
	end      context.CancelCauseFunc
	tasks    sync.WaitGroup
	metadata bool // whether the caller asked for Event.Metadata

	mu        sync.Mutex
	positions []shardPosition
	open      int // number of shards that have not reported the stream's deletion
}

// shardPosition is where a shard of a StreamSubscription continues.
type shardPosition struct {
	offset  uint64
	rebases uint32 // how often a recreation of the stream has replaced the offset
	removed bool   // whether the recreated stream lacks the shard
}

// shardDelivery is an event that a shard's reader passes to Next. The reader can rebase the position before Next has
// recorded the event's offset, which rebases reveals.
type shardDelivery struct {
	ShardEvent
	rebases uint32
}

// SubscribeAll subscribes to every shard of a stream. Use it with SubscribeConfig.Keys to receive all records of a key,
// which can be in several shards. With a key filter, each key's stored records are delivered oldest first; see
// MergeHistory. New records are ordered only within a shard.
func (c *Client) SubscribeAll(ctx context.Context, s Stream, cfg StreamConfig) (*StreamSubscription, error) {
	if cfg.Start.kind == startAt {
		return nil, errors.New("felix: SubscribeAll cannot start at one offset, because each shard has its own; set Positions")
	}
	shards, err := c.describe(ctx, &wire.StreamShards{Namespace: s.Namespace, Stream: s.Name, Details: !cfg.Keys.IsZero()})
	if err != nil {
		return nil, err
	}
	all := &StreamSubscription{events: make(chan shardDelivery), metadata: cfg.Metadata}
	cfg.Metadata = cfg.Metadata || len(shards.Details.History()) > 0 // the merge needs keys and times
	all.lifetime, all.end = context.WithCancelCause(context.Background())
	var subs []*Subscription
	for shard := range max(shards.Count, uint32(len(cfg.Positions)), 1) {
		sub, err := all.subscribe(ctx, c, s, &cfg, shard)
		if isUnknownShard(err) && shard < shards.Count { // the broker has not learned of the added shard yet
			err = c.retryFor(ctx, c.resumeTimeout(cfg.ResumeTimeout), shard, func() (err error) {
				sub, err = all.subscribe(ctx, c, s, &cfg, shard)
				return err
			})
		}
		if err != nil {
			for _, sub := range subs {
				_ = sub.Close() // Subscription.Close always returns nil
			}
			all.end(err)
			return nil, err
		}
		subs = append(subs, sub)
	}
	for _, sub := range subs {
		all.add(sub)
	}
	all.tasks.Go(func() {
		if !cfg.Keys.IsZero() && len(subs) > 1 {
			all.readHistory(mergeHistory(all.lifetime, shards.Details.History(), shards.Routing, subs))
		}
		for _, sub := range subs {
			all.start(sub)
		}
		config := func(shard uint32) SubscribeConfig { return all.shardConfig(&cfg, shard) }
		for sub, err := range c.FollowShards(all.lifetime, s, uint32(len(subs)), config) {
			if err != nil {
				all.end(err)
				return
			}
			all.add(sub)
			all.start(sub)
		}
	})
	return all, nil
}

func (a *StreamSubscription) shardConfig(cfg *StreamConfig, shard uint32) SubscribeConfig {
	one := cfg.SubscribeConfig
	one.Shard = shard
	one.OnPosition = func(position uint64) {
		a.update(shard, func(p *shardPosition) { p.offset = max(p.offset, position) })
		if cfg.OnPosition != nil {
			cfg.OnPosition(position)
		}
	}
	one.onRebased = func(position uint64) {
		a.update(shard, func(p *shardPosition) { *p = shardPosition{offset: position, rebases: p.rebases + 1} })
	}
	one.onRemoved = func() { a.update(shard, func(p *shardPosition) { p.removed = true }) }
	return one
}

func (a *StreamSubscription) subscribe(ctx context.Context, c *Client, s Stream, cfg *StreamConfig, shard uint32) (*Subscription, error) {
	one := a.shardConfig(cfg, shard)
	switch {
	case int(shard) < len(cfg.Positions):
		one.Start = At(cfg.Positions[shard])
	case len(cfg.Positions) > 0:
		one.Start = Earliest()
		sub, err := c.Subscribe(ctx, s, one)
		if err == nil {
			sub.reportRemovedRecords()
		}
		return sub, err
	case !cfg.Since.IsZero():
		return c.SubscribeSince(ctx, s, cfg.Since, one)
	}
	return c.Subscribe(ctx, s, one)
}

// add registers the shard with the next index.
func (a *StreamSubscription) add(sub *Subscription) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.positions = append(a.positions, shardPosition{offset: sub.Position()})
	a.open++
}

// readHistory delivers the stored records. An error ends the subscription.
func (a *StreamSubscription) readHistory(batches iter.Seq2[ShardBatch, error]) {
	for batch, err := range batches {
		for i := 0; err == nil && i < len(batch.Events); i++ {
			e := batch.Events[i]
			e.Payload = append([]byte{}, e.Payload...)
			err = a.deliver(e, batch.Shard)
		}
		if err != nil {
			a.end(fmt.Errorf("shard %d: %w", batch.Shard, err))
			return
		}
	}
}

// start reads a registered shard until it ends, and then closes it.
func (a *StreamSubscription) start(sub *Subscription) {
	a.tasks.Go(func() {
		defer func() { _ = sub.Close() }() // Subscription.Close always returns nil
		err := a.read(sub)
		if err != io.EOF { //nolint:errorlint // a wrapped EOF is not the clean end
			a.end(fmt.Errorf("shard %d: %w", sub.Shard(), err))
			return
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.open == 1 {
			a.end(io.EOF)
		}
		a.open--
	})
}

func (a *StreamSubscription) read(sub *Subscription) error {
	for {
		e, err := sub.Next(a.lifetime)
		if err != nil {
			return err
		}
		if err := a.deliver(e, sub.Shard()); err != nil {
			return err
		}
	}
}

func (a *StreamSubscription) deliver(e Event, shard uint32) error {
	if !a.metadata {
		e.Metadata = nil
	}
	a.mu.Lock()
	rebases := a.positions[shard].rebases
	a.mu.Unlock()
	select {
	case a.events <- shardDelivery{ShardEvent{e, shard}, rebases}:
		return nil
	case <-a.lifetime.Done():
		return a.lifetime.Err()
	}
}

func (a *StreamSubscription) update(shard uint32, change func(*shardPosition)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.positions[shard])
}

// Next blocks until an event is available and returns it. Its errors are those of Subscription.Next. An error of one
// shard ends the whole subscription, except that io.EOF follows the last record of all shards.
func (a *StreamSubscription) Next(ctx context.Context) (ShardEvent, error) {
	select {
	case e := <-a.events:
		a.update(e.Shard, func(p *shardPosition) {
			if p.rebases == e.rebases {
				p.offset = max(p.offset, e.Offset+1)
			}
		})
		return e.ShardEvent, nil
	case <-a.lifetime.Done():
		return ShardEvent{}, context.Cause(a.lifetime)
	case <-ctx.Done():
		return ShardEvent{}, ctx.Err()
	}
}

// Positions returns the offset at which each shard continues. Pass it in StreamConfig.Positions to resume later.
// If the subscription continues in a recreated stream, offsets can decrease, and shards that the stream lacks are omitted.
func (a *StreamSubscription) Positions() []uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	offsets := make([]uint64, 0, len(a.positions))
	for _, p := range a.positions {
		if p.removed { // the stream lacks the higher shards too
			break
		}
		offsets = append(offsets, p.offset)
	}
	return offsets
}

// Close unsubscribes from all shards and always returns nil. A concurrent Next returns ErrClosed. Do not call Close from
// a callback.
func (a *StreamSubscription) Close() error {
	a.end(ErrClosed)
	a.tasks.Wait()
	return nil
}
