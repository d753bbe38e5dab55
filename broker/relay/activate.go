package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

const (
	// maxBackfillDistance is the furthest below upstream's committed mark that a feed starts for its first subscriber.
	nearby = 64 << 10
	// maxBackfillBytes limits the records that a new feed fetches from below upstream's committed mark.
	maxBackfillBytes = 8 << 20
	// maxSubscribeAttempts limits the attempts to subscribe at an offset that retention keeps removing.
	attachTries = 3
)

// feedState tracks the goroutine that feeds a shard's mirror from an upstream subscription.
type feeding struct {
	ready chan struct{}
	err   error // why the feed could not start; set before ready is closed
	stop  context.CancelFunc
	// stopped is guarded by shard.mu. done is closed when the goroutine has ended.
	over bool
	done chan struct{}
}

// ensureFeed starts the shard's feed if necessary and waits until it is ready. wanted is a subscriber's start offset,
// or nil.
func (k *shard) feed(ctx context.Context, wanted *uint64) error {
	for {
		f, over, err := k.fed(wanted)
		if err != nil {
			return err
		}
		wait := f.ready
		if over {
			wait = f.done
		}
		select {
		case <-wait:
			if !over {
				return f.err
			}
		case <-ctx.Done():
			return unreachable(context.Cause(ctx))
		}
	}
}

// currentFeed returns the shard's feed, starting one if necessary, and whether it was stopped.
func (k *shard) fed(wanted *uint64) (_ *feeding, over bool, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.feeding == nil {
		life, stop := context.WithCancel(k.stream.relay.life)
		f := &feeding{ready: make(chan struct{}), stop: stop, done: make(chan struct{})}
		if !k.stream.relay.begin(func() { k.run(life, f, wanted) }) {
			stop()
			return nil, false, closing()
		}
		k.feeding = f
	}
	return k.feeding, k.feeding.over, nil
}

// stopFeed ends the upstream subscription, if there is one.
func (k *shard) stopFeeding() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.feeding != nil {
		k.feeding.over = true
		k.feeding.stop()
	}
}

// runFeed feeds the mirror until ctx ends or the stream is retired.
func (k *shard) run(ctx context.Context, f *feeding, wanted *uint64) {
	defer f.stop()
	sub, err := k.attach(ctx, wanted)
	if err != nil {
		f.err = err
	}
	if err == nil {
		defer k.stream.relay.gaugeLive()()
	}
	close(f.ready)
	if err == nil {
		k.follow(ctx, sub)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.feeding = nil
	close(f.done)
}

// countFeed counts an upstream subscription in the metrics until the returned function is called.
func (r *Relay) gaugeLive() func() {
	r.cfg.Metrics.Relay.Live.Inc()
	return r.cfg.Metrics.Relay.Live.Dec
}

// attach opens the upstream subscription at the offset that feedStart chooses, and moves the mirror there.
func (k *shard) attach(ctx context.Context, wanted *uint64) (*client.Subscription, error) {
	sub, err := k.subscribe(ctx, client.Latest())
	if err != nil {
		return nil, err
	}
	end := sub.LiveOffset()
	k.learnEnd(end)
	k.liveFrom.Store(end)
	if mark := k.mirror.Mark(); mark > end {
		if err := sub.Close(); err != nil {
			return nil, err
		}
		return k.attachAhead(ctx, mark, end)
	}
	from := k.begin(end, wanted)
	k.backfill.to, k.backfill.left = end, k.backfillBytes()
	if from < end {
		if err := sub.Close(); err != nil {
			return nil, err
		}
		if sub, from, err = k.subscribeFrom(ctx, from, end); err != nil {
			return nil, err
		}
	}
	k.jump(from)
	return sub, nil
}

// attachAhead is attach for a mirror that is ahead of upstream's committed mark. An upstream relay may only be lagging.
// If upstream rejects the offset, it has lost records.
func (k *shard) attachAhead(ctx context.Context, mark, end uint64) (*client.Subscription, error) {
	sub, err := k.subscribe(ctx, client.At(mark))
	if isCursor(err) {
		return nil, k.behind(mark, end)
	}
	return sub, err
}

// backfillBytes returns the backfill limit. Records can be large, and live subscribers wait for the backfill.
func (k *shard) backfillBytes() int64 {
	return min(maxBackfillBytes, cmp.Or(k.stream.relay.cfg.Shard.TailBytes, maxBackfillBytes)/2)
}

// subscribeFrom subscribes at from or at the oldest retained offset after it, and returns the start offset. It falls
// back to the latest offset if retention keeps overtaking it.
func (k *shard) subscribeFrom(ctx context.Context, from, end uint64) (*client.Subscription, uint64, error) {
	for range attachTries {
		sub, err := k.subscribe(ctx, client.At(from))
		cursor, refused := errors.AsType[*client.CursorError](err)
		if !refused {
			return sub, from, err
		}
		if from = cursor.Available; from >= end {
			break
		}
	}
	sub, err := k.subscribe(ctx, client.Latest())
	if err != nil {
		return nil, 0, err
	}
	return sub, sub.StartOffset(), nil
}

// feedStart returns the offset at which a feed starts: a backfill below end, but not below the mirror's committed mark.
func (k *shard) begin(end uint64, wanted *uint64) uint64 {
	back := min(end, uint64(k.stream.relay.cfg.Backfill))
	from := end - back
	if wanted != nil && *wanted < from && end-*wanted <= nearby {
		from = *wanted - min(*wanted, back/4)
	}
	return max(from, min(k.mirror.Mark(), end))
}

// jump advances the mirror to the offset at which the feed continues. Only the feed's goroutine may call it.
func (k *shard) jump(to uint64) {
	mark := k.mirror.Mark()
	if to <= mark {
		return
	}
	if err := k.mirror.Jump(to); err == nil {
		k.jumped.Add(to - mark)
	}
}

// handleUpstreamLoss retires the stream because upstream has lost records that the mirror received.
func (k *shard) behind(mark, end uint64) error {
	k.stream.relay.cfg.Log.Error("upstream has lost records that the relay already received", slog.String("stream", k.stream.Name.String()),
		slog.Int("shard", int(k.index)), slog.Uint64("relay", mark), slog.Uint64("upstream", end))
	k.stream.retire(stream.EndShutdown, "upstream has lost records")
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonMoving,
		Message: fmt.Sprintf("upstream ends at offset %d, below %d", end, mark),
	}
}

// subscribe opens an upstream subscription to the shard.
func (k *shard) subscribe(ctx context.Context, start client.Start) (*client.Subscription, error) {
	r := k.stream.relay
	c, err := r.client(ctx, k.stream.Name.Tenant)
	if err != nil {
		return nil, err
	}
	lost := func() { r.cfg.Metrics.Relay.Lost.Inc() }
	sub, err := c.Subscribe(ctx, upstreamName(k.stream.Name), client.SubscribeConfig{
		Start: start, Shard: k.index, Metadata: true,
		OnLost: func(error) { lost() }, OnLagged: func(uint64, uint64) { lost() },
	})
	if err != nil {
		return nil, err
	}
	if !sub.HasOffsets() {
		return nil, errors.Join(&client.UnsupportedError{What: "offsets, which a relay needs"}, sub.Close())
	}
	k.confirm(sub.StartOffset())
	return sub, nil
}
