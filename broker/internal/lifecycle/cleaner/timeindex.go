package cleaner

import (
	"context"
	"errors"
	"log/slog"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/base/sleep"
)

// IndexTimestamps maintains the time indexes of all local logs, including those of followers, until ctx ends. It is
// separate from Run, in which one pass can take minutes.
func IndexTimestamps(ctx context.Context, cfg Config) {
	c := &cleaner{Config: cfg}
	for sleep.For(ctx, defaultInterval) == nil {
		for unfinished := true; unfinished; {
			unfinished = c.indexShards(ctx)
		}
	}
}

// indexShards gives each shard one turn, and reports whether any needs another. Shards that a search needs get a
// further turn after each long one.
func (c *cleaner) indexShards(ctx context.Context) (unfinished bool) {
	var shards []*backend.Shard
	for st := range c.Streams.All() {
		for _, k := range st.LocalShards() {
			if k.Segments != nil {
				shards = append(shards, k)
			}
		}
	}
	p := newPacer(c.measureTraffic)
	pace := func(bytes int, urgent bool) error {
		if urgent {
			p.rests = shortRests
		}
		return p.wait(ctx, bytes)
	}
	turn := func(k *backend.Shard) bool {
		if ctx.Err() != nil {
			return false
		}
		more, err := k.IndexTimestamps(ctx, pace)
		_, corrupt := errors.AsType[*seglog.CorruptionError](err) // the read has reported it
		if err != nil && !corrupt && ctx.Err() == nil && !errors.Is(err, seglog.ErrClosed) {
			k.Health.Log.Warn("failed to update the shard's time index; retrying", slog.Any("error", err))
		}
		return more
	}
	for _, k := range shards {
		if !turn(k) {
			continue
		}
		unfinished = true
		for _, searched := range shards {
			if searched.TimeIndexUrgent() {
				turn(searched)
			}
		}
	}
	return unfinished && ctx.Err() == nil
}
