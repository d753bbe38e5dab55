package relay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// Backoff limits for resubscribing after the upstream client has given up its own retries.
const (
	firstAgain = 200 * time.Millisecond
	lastAgain  = 5 * time.Second
)

// follow feeds the mirror from sub, and resubscribes after errors, until ctx ends or the stream is retired.
func (k *shard) follow(ctx context.Context, sub *client.Subscription) {
	again := firstAgain
	for {
		frames, err := sub.NextFrames(ctx)
		if err == nil {
			err = k.take(ctx, frames)
			again = firstAgain
		}
		if err == nil {
			continue
		}
		_ = sub.Close() // the subscription is discarded either way
		if errors.Is(err, errBackfilled) {
			var from uint64
			if sub, from, err = k.subscribeFrom(ctx, k.backfill.to, math.MaxUint64); err == nil {
				k.jump(from)
				k.learnEnd(sub.LiveOffset())
				continue
			}
		}
		for err != nil {
			if ctx.Err() != nil || k.final(err) {
				return
			}
			k.stream.relay.cfg.Log.Warn("upstream subscription lost; retrying", slog.String("stream", k.stream.Name.String()),
				slog.Int("shard", int(k.index)), slog.Uint64("position", k.mirror.Mark()), slog.Any("error", err))
			if !sleep(ctx, again/2+rand.N(again/2)) { //nolint:gosec // retry jitter needs no secure source
				return
			}
			again = min(2*again, lastAgain)
			sub, err = k.subscribe(ctx, client.At(k.mirror.Mark()))
		}
		k.learnEnd(sub.LiveOffset())
		k.liveFrom.Store(sub.LiveOffset())
	}
}

// errBackfilled ends a backfill at its byte limit. The feed skips to the live records, and the rest is read as history.
var errBackfilled = errors.New("relay: backfill is complete")

// retireIfFatal reports whether err ends the feed permanently. Unless the client was closed, it then retires the
// stream, so that subscribers resubscribe and upstream validates their offsets.
func (k *shard) final(err error) bool {
	refused, _ := errors.AsType[*client.Error](err)
	switch {
	case err == io.EOF: //nolint:errorlint // a wrapped EOF is a lost connection
		k.stream.retire(stream.EndDeleted, "the stream was deleted upstream")
	case errors.Is(err, client.ErrClosed):
	case isCursor(err):
		k.stream.retire(stream.EndShutdown, "the relay's offset is no longer available upstream: "+err.Error())
	case refused != nil && refused.Code == wire.CodeNotFound:
		k.stream.retire(stream.EndShutdown, "the stream no longer exists upstream")
	default:
		return false
	}
	return true
}

func isCursor(err error) bool {
	_, ok := errors.AsType[*client.CursorError](err)
	return ok
}

// feedFrames passes frames to the mirror, with one call for each run of contiguous offsets.
func (k *shard) take(ctx context.Context, frames []client.Frame) error {
	m := &k.stream.relay.cfg.Metrics.Relay
	now := time.Now().UnixMicro()
	var run []wire.Records
	var base, next uint64
	flush := func() error {
		if len(run) == 0 {
			return nil
		}
		err := k.mirror.AwaitRoom(ctx)
		if err == nil {
			err = k.mirror.Feed(base, now, run)
		}
		run = nil
		return err
	}
	for i := range frames {
		f := &frames[i]
		m.Records.Add(float64(f.Records.Count))
		m.Bytes.Add(float64(f.Records.PayloadBytes()))
		if f.Base < k.backfill.to {
			if k.backfill.left -= int64(f.Records.Size()); k.backfill.left < 0 {
				return errBackfilled
			}
		}
		if len(run) == 0 || f.Base != next {
			if err := flush(); err != nil {
				return err
			}
			if f.Gap > 0 { // upstream dropped records; subscribers read them as history if they are retained
				k.jump(f.Base)
			} else if f.Skipped >= seglog.MinGap { // the gap of a restore must not count as records
				k.jumped.Add(f.Skipped)
			}
			base = f.Base
		}
		if len(f.Records.Meta) == 0 { // the relay's clock is not the append time
			f.Records.Meta = f.Records.Meta.AppendTime(f.Records.Count, 0)
		}
		run = append(run, f.Records)
		next = f.Next()
	}
	return flush()
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
