package raft

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/stream"
)

const (
	retryInterval = time.Second // delay before Run retries drops, and before proposals to a stalled group resume
	// proposalConcurrency limits the proposals that one operation has in flight. They share Raft round trips.
	proposalConcurrency = 32
)

// Run requeues a group's streams when this broker becomes its leader, and drops the shards of deleted streams. It
// returns when ctx ends. The requeue callback schedules a reconcile of a stream.
func (b *Backend) Run(ctx context.Context, requeue func(catalog.Name)) {
	for ctx.Err() == nil {
		work := b.wake.Next()
		for id := range uint32(len(b.groups)) {
			if g := b.ledGroup(id); g != nil && !g.resynced.Swap(true) {
				b.resync(id, g, requeue)
			}
		}
		var retry <-chan time.Time
		if b.dropOrphans(ctx) {
			retry = time.After(retryInterval)
		}
		select {
		case <-ctx.Done():
		case <-work:
		case <-retry:
		}
	}
}

// resync requeues the streams of a group that this broker now leads, and marks shards of unopened streams as orphans.
func (b *Backend) resync(id uint32, g *group, requeue func(catalog.Name)) {
	for e := range b.assignedShards(id) {
		requeue(e.Spec.Name)
	}
	shards := g.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range shards {
		if key := shards[i].Key; !b.isOpen[key.Incarnation] {
			b.orphans[key] = id
		}
	}
}

// dropOrphans drops the shards of deleted streams from the groups that this broker leads, and reports whether to run
// again. A shard whose stream has no tombstone is retained, because this broker's catalog may be behind.
func (b *Backend) dropOrphans(ctx context.Context) (again bool) {
	b.mu.Lock()
	maps.DeleteFunc(b.orphans, func(key replica.ShardKey, id uint32) bool { return b.isOpen[key.Incarnation] || b.ledGroup(id) == nil })
	orphans := maps.Clone(b.orphans)
	b.mu.Unlock()

	var drops errgroup.Group
	drops.SetLimit(proposalConcurrency)
	for key, id := range orphans {
		g := b.ledGroup(id)
		if g == nil || !b.cfg.Store.State().Buried(key.Incarnation) {
			continue
		}
		drops.Go(func() error {
			err := g.propose(ctx, func(ctx context.Context) error { return g.Drop(ctx, key) })
			if err == nil {
				b.mu.Lock()
				delete(b.orphans, key)
				b.mu.Unlock()
			}
			return err
		})
	}
	b.logFailure(ctx, drops.Wait())
	return len(orphans) > 0
}

var errGroupStalled = errors.New("broker: a recent proposal to the group timed out")

// propose runs a proposal with backend.OperationTimeout. For retryInterval after a timeout it fails immediately, so
// that a stalled group does not occupy all of the reconciler's workers.
func (g *group) propose(ctx context.Context, do func(context.Context) error) error {
	if at := g.lastTimeout.Load(); at != nil && time.Since(*at) < retryInterval {
		return errGroupStalled
	}
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	err := do(ctx)
	if err != nil && ctx.Err() != nil {
		g.lastTimeout.Store(new(time.Now()))
	}
	return err
}

func (b *Backend) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, stream.ErrNotLeader) && !errors.Is(err, errGroupStalled) {
		b.cfg.Log.Warn("failed to reconcile the group's shards with the catalog; retrying", slog.Any("error", err))
	}
}
