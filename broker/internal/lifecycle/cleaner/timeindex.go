package cleaner

import (
	"context"
	"errors"
	"log/slog"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/base/sleep"
)

type indexer struct {
	cursor  *registry.Cursor
	urgent  *registry.Selection // the streams with a shard whose index a search needs
	traffic *registry.Total[traffic]
}

// IndexTimestamps maintains the time indexes of all local logs, including those of followers, until ctx ends. It is
// separate from Run, in which one pass can take minutes.
func IndexTimestamps(ctx context.Context, cfg Config) {
	x := &indexer{cursor: cfg.Streams.NewCursor(), urgent: cfg.Streams.Select(hasUrgentIndex), traffic: registry.NewTotal(cfg.Streams, measureTraffic)}
	for sleep.For(ctx, defaultInterval) == nil {
		for unfinished := true; unfinished; {
			unfinished = x.indexShards(ctx)
		}
	}
}

func hasUrgentIndex(st *registry.Stream) bool {
	for _, k := range st.LocalShards() {
		if k.TimeIndexUrgent() {
			return true
		}
	}
	return false
}

// indexShards gives each changed shard one turn, and reports whether any needs another. Shards that a search needs get a
// further turn after each long one.
func (x *indexer) indexShards(ctx context.Context) (unfinished bool) {
	p := newPacer(x.traffic.Sum)
	pace := func(bytes int, urgent bool) error {
		if urgent {
			p.rests = shortRests
		}
		return p.wait(ctx, bytes)
	}
	turn := func(k *backend.Shard) bool {
		if ctx.Err() != nil || k.Segments == nil {
			return false
		}
		more, err := k.IndexTimestamps(ctx, pace)
		_, corrupt := errors.AsType[*seglog.CorruptionError](err) // the read has reported it
		if err != nil && !corrupt && ctx.Err() == nil && !errors.Is(err, seglog.ErrClosed) {
			k.Health.Log.Warn("failed to update the shard's time index; retrying", slog.Any("error", err))
		}
		return more
	}
	for name, st := range x.cursor.Changed(nil) {
		if st == nil {
			continue
		}
		for _, k := range st.LocalShards() {
			if turn(k) {
				unfinished = true
				x.cursor.Revisit(name)
				x.indexUrgentShards(turn)
			}
		}
	}
	return unfinished && ctx.Err() == nil
}

func (x *indexer) indexUrgentShards(turn func(*backend.Shard) (more bool)) {
	for _, st := range x.urgent.Streams() {
		for _, k := range st.LocalShards() {
			if k.TimeIndexUrgent() {
				turn(k)
			}
		}
	}
}
