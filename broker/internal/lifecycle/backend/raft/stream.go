package raft

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/iolock"
)

type quorumStream struct {
	*Backend

	entry atomic.Pointer[catalog.Entry]
}

func shardKey(e *catalog.Entry, shard int) replica.ShardKey {
	return replica.ShardKey(backend.Key(e, shard))
}

// eachLedShard calls f concurrently for the shards that this broker leads, except those whose final offset is known.
func (s *quorumStream) eachLedShard(ctx context.Context, e *catalog.Entry, f func(g *group, shard int) error) error {
	var calls errgroup.Group
	calls.SetLimit(proposalConcurrency)
	for shard, p := range e.Places {
		if g := s.ledGroup(p.Group); g != nil && !backend.EndReported(e, shard) {
			calls.Go(func() error { return f(g, shard) })
		}
	}
	err := calls.Wait()
	s.logFailure(ctx, err)
	return err
}

// Configure implements backend.Stream. It opens missing shards even during a deletion, so that they can be sealed.
// Otherwise an earlier proposal to open a shard could commit after the shard's final offset was reported.
func (s *quorumStream) Configure(ctx context.Context, e *catalog.Entry) error {
	s.entry.Store(e)
	spec, err := json.Marshal(shardSpec{e.Spec})
	if err != nil {
		return fmt.Errorf("broker: stream %s: %w", e.Spec.Name, err)
	}
	// Sync the catalog before opening a shard. A stale catalog may list a deleted stream, whose offsets would be
	// reused.
	syncCatalog := iolock.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
		defer cancel()
		return s.cfg.Store.Cluster.Sync(ctx)
	})
	return s.eachLedShard(ctx, e, func(g *group, shard int) error {
		key := shardKey(e, shard)
		current, exists := g.Spec(key)
		if exists && (e.Deleting || bytes.Equal(current, spec)) {
			return nil
		}
		return g.propose(ctx, func(ctx context.Context) error {
			if exists {
				return g.Configure(ctx, key, spec)
			}
			if err := syncCatalog(); err != nil {
				return fmt.Errorf("broker: sync catalog before opening shards: %w", err)
			}
			if now := s.cfg.Store.State().ByIncarnation(e.Incarnation); now == nil || now.Deleting != e.Deleting {
				return nil // e is stale, and the catalog change triggers another reconcile
			}
			return g.OpenShard(ctx, replica.Opening{Key: key, First: e.NewLogOffset(shard), Spec: spec})
		})
	})
}

// Status implements backend.Stream.
func (s *quorumStream) Status(shard int) (st backend.Status) {
	e := s.entry.Load()
	if shard >= len(e.Places) {
		st.Route.Reason = stream.ReasonNotReady
		return st
	}
	id := e.Places[shard].Group
	g := s.groups[id].Load()
	if g != nil {
		st.Shard = s.replicaOf(g, id, shardKey(e, shard))
		if st.Shard != nil && !st.Shard.Leads() {
			if err := g.NotLoaded(shardKey(e, shard)); err != nil {
				st.Problem = backend.OpenProblem(shard, err)
			}
		}
	}
	var known bool
	st.Leader, st.Route.Generation, known = s.cfg.Store.Cluster.Leader(id)
	switch serving := g != nil && g.Serving(); {
	case serving && st.Shard != nil && st.Shard.Leads():
		st.Route.Local = st.Shard.Shard
	case serving && st.Problem != nil:
		st.Route.Reason = stream.ReasonStateNotLoaded
	case serving || !known || st.Leader == s.cfg.Node:
		st.Route.Reason = stream.ReasonNotReady
	default:
		st.Route.Node = st.Leader
	}
	return st
}

// Seal implements backend.Stream.
func (s *quorumStream) Seal(ctx context.Context, e *catalog.Entry) (ends []catalog.ShardEnd, err error) {
	sealed := make(chan catalog.ShardEnd, len(e.Places))
	err = s.eachLedShard(ctx, e, func(g *group, shard int) error {
		return g.propose(ctx, func(ctx context.Context) error {
			end, err := g.Seal(ctx, shardKey(e, shard))
			if end == replica.UnknownEnd {
				end = backend.UnknownEnd(e, shard)
			}
			if err == nil {
				sealed <- catalog.ShardEnd{Shard: uint32(shard), End: end}
			}
			return err
		})
	})
	close(sealed)
	for end := range sealed {
		ends = append(ends, end)
	}
	return ends, err
}

// Delete implements backend.Stream. It only queues the shards, which Backend.Run drops later.
func (s *quorumStream) Delete(context.Context) error {
	e := s.entry.Load()
	s.mu.Lock()
	delete(s.isOpen, e.Incarnation)
	for shard, p := range e.Places {
		s.orphans[shardKey(e, shard)] = p.Group
	}
	s.mu.Unlock()
	s.wake.Notify()
	return nil
}

// Drain implements backend.Stream. The shards keep serving until their groups have transferred leadership.
func (s *quorumStream) Drain(context.Context) error { return nil }

// Close implements backend.Stream. The logs close with their groups, in Stopped.
func (s *quorumStream) Close() error { return nil }
