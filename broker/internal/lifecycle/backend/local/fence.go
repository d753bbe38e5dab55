package local

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
)

// MoveObserver is notified of Durable shards that need attention because of a move. Its methods must not block.
type MoveObserver interface {
	// Fenced reports that a shard rejects writes until its move is finished or cancelled.
	Fenced(route.Key)
	// Unused reports that a shard may have left a directory on this broker; see Backend.FindLeftover.
	Unused(route.Key)
}

func (k *Shard) beginHandover() {
	k.fenced.Store(true)
	k.fencedAt.CompareAndSwap(nil, new(time.Now()))
}

// FencedFor returns the time since the shard was fenced for a move, and reports whether it was.
func (k *Shard) FencedFor() (_ time.Duration, fenced bool) {
	at := k.fencedAt.Load()
	if at == nil {
		return 0, false
	}
	return time.Since(*at), true
}

// Destination returns the broker to which a shard is moving, or "" if there is none.
func (b *Backend) Destination(key route.Key) string {
	if s := b.stream(key.Incarnation); s != nil {
		if places := s.view.Load().entry.Places; int(key.Shard) < len(places) {
			return places[key.Shard].Moving
		}
	}
	return ""
}

// Fence durably stops writes to a shard that is moving to the given broker. Its log stays readable. Fence fails if the
// shard is not open here, or if the catalog records no such move.
func (b *Backend) Fence(ctx context.Context, key route.Key, to string) error {
	s := b.stream(key.Incarnation)
	if s == nil {
		return fmt.Errorf("broker: incarnation %s: %w", key.Incarnation, catalog.ErrNotFound)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, k := s.view.Load().entry, b.Shard(key)
	if k == nil || e.Places[key.Shard].Moving != to {
		return fmt.Errorf("broker: shard %d of %s is not being moved to %s", key.Shard, e.Spec.Name.Display(), to)
	}
	k.beginHandover()
	b.cfg.Routes.Notify()
	b.cfg.Moves.Fenced(key)
	if err := k.Close(ctx, stream.EndShutdown); err != nil {
		return err
	}
	// An earlier Fence may have timed out with writes still in flight. They are harmless only if the log is poisoned,
	// because a poisoned log never acknowledges them.
	if k.Written() > k.Mark() && k.Info().Err == nil {
		return fmt.Errorf("broker: shard %d of %s has unflushed writes", key.Shard, e.Spec.Name.Display())
	}
	extent := extentOf(k.Segments, k.Mark(), k.Tables())
	return b.cfg.Reserve.Do(func() error { // a move is one way to relieve a full disk
		return datadir.MarkTransferred(b.cfg.Volume, datadir.ShardDir(b.cfg.DataDir, e, int(key.Shard)), datadir.Transfer{OwnerEpoch: k.OwnerEpoch(), To: to, Extent: &extent})
	})
}
