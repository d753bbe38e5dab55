package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/iolock"
)

// shardConcurrency limits how many shards of a stream are opened or closed at a time.
const shardConcurrency = 8

type localStream struct {
	*Backend

	mu   iolock.Mutex // serializes Configure and Fence, so that an older entry cannot undo a fence
	view atomic.Pointer[view]
}

// view is the most recently configured entry, with a slot for each of its shards.
type view struct {
	entry *catalog.Entry
	slots []*slot
}

// slot contains a shard, if it is open, and the state that is kept when the shard is closed and reopened.
type slot struct {
	shard        atomic.Pointer[Shard]
	problem      atomic.Pointer[backend.Problem] // reason that the last attempt to open the shard failed, or nil
	openedBefore bool
	counts       backend.Counts // totals at the last close, which become Shard.Earlier on reopening

	// dirMu is held while the shard's directory is opened, copied to or deleted.
	dirMu  iolock.Mutex
	copied *copiedState // guarded by dirMu
}

func (s *localStream) eachSlot(f func(i int, sl *slot) error) error {
	var g errgroup.Group
	g.SetLimit(shardConcurrency)
	for i, sl := range s.view.Load().slots {
		g.Go(func() error { return f(i, sl) })
	}
	return g.Wait()
}

func (s *localStream) eachShard(f func(*Shard) error) error {
	return s.eachSlot(func(_ int, sl *slot) error {
		if k := sl.shard.Load(); k != nil {
			return f(k)
		}
		return nil
	})
}

// Configure implements backend.Stream.
func (s *localStream) Configure(ctx context.Context, e *catalog.Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slots := slices.Clone(s.view.Load().slots)
	for len(slots) < int(e.Spec.Shards) {
		slots = append(slots, &slot{})
	}
	s.view.Store(&view{entry: e, slots: slots})
	name := stream.Name(e.Spec.Name)
	s.cfg.Changes.Note(name)
	return s.eachSlot(func(i int, sl *slot) error {
		defer s.cfg.Changes.Note(name) // another shard may wait for its disk
		return s.configureShard(ctx, e, i, sl)
	})
}

func (s *localStream) configureShard(ctx context.Context, e *catalog.Entry, i int, sl *slot) error {
	p, owned := s.assignment(e, i)
	if k := sl.shard.Load(); k != nil {
		if p.Moving == "" || p.Epoch != k.OwnerEpoch() {
			k.changes.stop()
		}
		// A Durable shard that was never fenced cannot have had another owner, so a cancelled move raised the epoch.
		if owned && k.Segments != nil && !k.fenced.Load() {
			k.ownerEpoch.Store(p.Epoch)
		}
		// The move or deletion that fenced the shard was cancelled.
		cancelled := k.fenced.Load() && p.Moving == ""
		switch {
		case owned && k.OwnerEpoch() == p.Epoch && e.Deleting:
			return nil
		case owned && k.OwnerEpoch() == p.Epoch && !cancelled:
			return s.applySettings(k, e, i)
		}
		s.closeShard(ctx, sl, k)
		if !owned && k.Segments != nil {
			k.Health.InventoryUpdated(s.inventory(e, i).Forget())
			k.Health.Log.Info("shard has moved to another broker", slog.String("owner", p.Owner))
		}
	}
	if !owned {
		sl.problem.Store(nil)
		if s.unused(e, i) {
			s.cfg.Moves.Unused(backend.Key(e, i))
		}
		return nil
	}
	if last := sl.problem.Load(); last != nil {
		if err := s.cfg.StateMemory.CheckRetry(last.Err); err != nil {
			return s.openFailed(e, i, sl, err)
		}
	}
	sl.dirMu.Lock()
	defer sl.dirMu.Unlock()
	k, err := s.openShard(e, i, sl)
	if err != nil {
		return s.openFailed(e, i, sl, err)
	}
	k.Earlier, sl.openedBefore = sl.counts, true
	sl.shard.Store(k)
	sl.problem.Store(nil)
	if _, fenced := k.FencedFor(); fenced {
		s.cfg.Moves.Fenced(backend.Key(e, i))
	}
	return nil
}

// openFailed records why a shard cannot be opened, logs a new cause, and returns the error for clients.
func (s *localStream) openFailed(e *catalog.Entry, i int, sl *slot, err error) error {
	last, noMemory := sl.problem.Swap(backend.OpenProblem(i, err)), statemem.NotLoaded(err)
	if repeated := last != nil && (last.Err.Error() == err.Error() || noMemory && statemem.NotLoaded(last.Err)); !repeated {
		s.cfg.Log.Error("shard cannot be served", slog.String("stream", e.Spec.Name.String()), slog.Int("shard", i), slog.Any("error", err))
	}
	if cause, ok := errors.AsType[*statemem.LoadError](err); ok {
		return stream.StateNotLoaded(cause)
	}
	return backend.NotReady(fmt.Sprintf("shard %d of the stream cannot be opened", i), err)
}

func (s *localStream) closeShard(ctx context.Context, sl *slot, k *Shard) {
	k.fenced.Store(true)
	s.cfg.Routes.Notify()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), backend.OperationTimeout)
	defer cancel()
	if err := k.Release(ctx, stream.EndShutdown); err != nil {
		k.Health.Log.Warn("failed to close shard", slog.Any("error", err))
	}
	sl.counts = k.Counts()
	sl.shard.Store(nil)
}

// Status implements backend.Stream.
func (s *localStream) Status(shard int) (st backend.Status) {
	v := s.view.Load()
	if shard >= len(v.slots) {
		st.Route.Reason = stream.ReasonNotReady
		return st
	}
	k := v.slots[shard].shard.Load()
	if k != nil {
		st.Shard, st.Handle = &k.Shard, k.Shard.Shard
	} else {
		st.Problem = v.slots[shard].problem.Load()
	}
	p, owned := s.assignment(v.entry, shard)
	st.Route.Generation = p.Epoch
	switch {
	case p.Owner != s.cfg.Node:
		st.Route.Node = p.Owner
	case !owned: // an earlier instance of this node owns the shard, and its volume is gone
		st.Route.Reason = stream.ReasonOwnerUnavailable
	case k != nil && !k.fenced.Load():
		st.Route.Local = k.Shard.Shard
	case st.Problem != nil && statemem.NotLoaded(st.Problem.Err):
		st.Route.Reason = stream.ReasonStateNotLoaded
	case p.Moving != "":
		st.Route.Reason = stream.ReasonMoving
	default:
		st.Route.Reason = stream.ReasonNotReady
	}
	return st
}

// Seal implements backend.Stream.
func (s *localStream) Seal(ctx context.Context, e *catalog.Entry) (ends []catalog.ShardEnd, _ error) {
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	err := s.eachShard(func(k *Shard) error {
		k.fenced.Store(true)
		return k.Close(ctx, stream.EndDeleted)
	})
	if err != nil {
		s.cfg.Log.Warn("failed to close shard before deletion", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
	}
	for i, sl := range s.view.Load().slots {
		if _, owned := s.assignment(e, i); owned && !backend.EndReported(e, i) {
			ends = append(ends, catalog.ShardEnd{Shard: uint32(i), End: finalOffset(e, i, sl.shard.Load())})
		}
	}
	return ends, nil
}

// finalOffset returns an upper bound for the offsets of a sealed shard, including writes that may still commit. k is
// nil if the shard failed to open.
func finalOffset(e *catalog.Entry, shard int, k *Shard) uint64 {
	start := e.StartOffsets()[shard]
	switch {
	case k != nil:
		return max(k.Written(), start)
	case e.Spec.Durability == catalog.Memory:
		return start
	}
	return backend.UnknownEnd(e, shard)
}

// Delete implements backend.Stream. It also removes copies left by shards that moved to other brokers.
func (s *localStream) Delete(ctx context.Context) error {
	e := s.view.Load().entry
	s.streams.CompareAndDelete(e.Incarnation, s)
	remove := s.cfg.DataDir != "" && (s.cfg.Tombstoned == nil || s.cfg.Tombstoned(e.Incarnation))
	err := s.eachShard(func(k *Shard) error { return k.Release(ctx, stream.EndDeleted) })
	if remove {
		// Remove every shard from the inventory, including shards whose directories are missing.
		err = errors.Join(err, s.eachSlot(func(i int, sl *slot) error {
			sl.dirMu.Lock() // wait for a cancelled copy to stop; BeginCopy admits no later one
			defer sl.dirMu.Unlock()
			return s.inventory(e, i).Forget()
		}))
		err = errors.Join(err, datadir.RemoveStream(s.cfg.Volume, s.cfg.FS, datadir.StreamDir(s.cfg.DataDir, e)))
	}
	return err
}

// Drain implements backend.Stream.
func (s *localStream) Drain(ctx context.Context) error {
	return s.eachShard(func(k *Shard) error { return k.Close(ctx, stream.EndShutdown) })
}

// Close implements backend.Stream.
func (s *localStream) Close() error { return s.eachShard((*Shard).CloseLog) }
