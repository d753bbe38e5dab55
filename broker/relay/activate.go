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
	// nearby is how far below the readable end the first reader may be for the shard to
	// begin where he does.
	nearby = 64 << 10
	// maxBackfillBytes is the most that a shard begins with from below the readable end.
	maxBackfillBytes = 8 << 20
	// attachTries bounds how often retention may be faster than a subscription.
	attachTries = 3
)

// feeding is the time during which a shard has an upstream subscription.
type feeding struct {
	ready chan struct{}
	err   error // set before ready is closed: it did not come to it
	stop  context.CancelFunc
	// over says that it was stopped, guarded by shard.mu, and done is closed when it has ended.
	over bool
	done chan struct{}
}

// feed makes sure that the shard is fed, and waits until that has begun. wanted is where
// a reader wants to begin, if he says so.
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

// fed returns the shard's upstream feed, starting one if necessary, and whether it was stopped.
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

// stopFeeding ends the upstream subscription, if there is one.
func (k *shard) stopFeeding() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.feeding != nil {
		k.feeding.over = true
		k.feeding.stop()
	}
}

// run feeds the shard until ctx ends or the stream is over.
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

// gaugeLive counts an upstream subscription until what it returns is called.
func (r *Relay) gaugeLive() func() {
	r.cfg.Metrics.Relay.Live.Inc()
	return r.cfg.Metrics.Relay.Live.Dec
}

// attach begins the upstream subscription: some records below the readable end, or where
// the mirror stands if it is not further back than that.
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

// attachAhead is attach for a mirror that has more than upstream says there is. A relay
// upstream may not have heard of all yet; whoever keeps the records has lost some.
func (k *shard) attachAhead(ctx context.Context, mark, end uint64) (*client.Subscription, error) {
	sub, err := k.subscribe(ctx, client.At(mark))
	if isCursor(err) {
		return nil, k.behind(mark, end)
	}
	return sub, err
}

// backfillBytes bounds what is fetched from below the readable end: records may be large,
// and those who want the newest wait for it.
func (k *shard) backfillBytes() int64 {
	return min(maxBackfillBytes, cmp.Or(k.stream.relay.cfg.Shard.TailBytes, maxBackfillBytes)/2)
}

// subscribeFrom begins at an offset, or as soon behind it as is kept: at the end, if
// retention is always faster.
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

// begin is where a shard begins to be fed.
func (k *shard) begin(end uint64, wanted *uint64) uint64 {
	back := min(end, uint64(k.stream.relay.cfg.Backfill))
	from := end - back
	if wanted != nil && *wanted < from && end-*wanted <= nearby {
		from = *wanted - min(*wanted, back/4)
	}
	return max(from, min(k.mirror.Mark(), end))
}

// jump moves the mirror to where it is fed from now on. The feeding goroutine's.
func (k *shard) jump(to uint64) {
	mark := k.mirror.Mark()
	if to <= mark {
		return
	}
	if err := k.mirror.Jump(to); err == nil {
		k.jumped.Add(to - mark)
	}
}

// behind is for a mirror that has more than upstream: that has lost records.
func (k *shard) behind(mark, end uint64) error {
	k.stream.relay.cfg.Log.Error("upstream has lost records that the relay already received", slog.String("stream", k.stream.Name.String()),
		slog.Int("shard", int(k.index)), slog.Uint64("relay", mark), slog.Uint64("upstream", end))
	k.stream.retire(stream.EndShutdown, "upstream has lost records")
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonMoving,
		Message: fmt.Sprintf("upstream ends at offset %d, below %d", end, mark),
	}
}

// subscribe begins a subscription upstream.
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
