package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	methodFence = "shard.fence.v1"
	// fenceTimeout limits the time to fence all shards, after which the update fails. It allows for a leader election.
	fenceTimeout       = 5 * time.Second
	fenceRetryInterval = 100 * time.Millisecond
	// addShardsTimeout limits fencing and the catalog update together. A fence expires after fenceDuration, which is
	// longer, so that the shard's broker learns of the update first.
	addShardsTimeout = 20 * time.Second
	fenceDuration    = 30 * time.Second
	fenceConcurrency = 16
)

// update changes a stream. It refuses to add shards if any shard stores commit state. Adding shards changes the routing
// of entities, which would separate them from their state.
func (a Streams) update(ctx context.Context, name catalog.Name, change catalog.Change) (*registry.Stream, error) {
	if !mayRemoveRecords(&change) {
		return a.Registry.Update(ctx, name, change)
	}
	ctx, cancel := context.WithTimeout(ctx, addShardsTimeout)
	defer cancel()
	if err := a.syncAcrossElection(ctx); err != nil {
		return nil, err
	}
	for e := a.Registry.Stored(name); e != nil; {
		s, err := a.resize(ctx, e, change)
		if !errors.Is(err, catalog.ErrConflict) {
			return s, err
		}
		before := e // try again if a concurrent update caused the conflict
		if e, _ = a.newestEntry(ctx, name); e == nil || e.Spec == before.Spec && e.Epochs == before.Epochs {
			return nil, err
		}
	}
	return a.Registry.Update(ctx, name, change)
}

// resize applies a change to a stream's shard count or size limits.
func (a Streams) resize(ctx context.Context, e *catalog.Entry, requested catalog.Change) (*registry.Stream, error) {
	if e.Mirror.Standby { // the catalog accepts only the current settings
		return a.Registry.Update(ctx, e.Spec.Name, requested)
	}
	onlyCount := requested.Shards != nil && requested == catalog.Change{Shards: requested.Shards, If: requested.If}
	if e.Epochs.Sealing && onlyCount && *requested.Shards == e.Spec.Shards {
		return nil, unavailableError("cannot cancel adding shards to stream %s while an attempt is in progress", e.Spec.Name)
	}
	requested, change, err := a.admitResize(ctx, e, requested)
	if err != nil {
		return nil, err
	}
	if change.Shards == nil || *change.Shards <= e.Spec.Shards {
		return a.Registry.Update(ctx, e.Spec.Name, change)
	}
	a.logAbandonedShards(e, "added shards")
	if a.sealsAddition(e, change) {
		return a.addSealed(ctx, e, requested, change)
	}
	return a.addShards(ctx, e, change)
}

// mayRemoveRecords reports whether a change has a setting that admitResize checks.
func mayRemoveRecords(c *catalog.Change) bool {
	return c.Shards != nil || c.Retention != nil || c.TailBytes != nil || c.Compaction != nil
}

// admitResize returns an error if a change would remove records by accident. Otherwise it returns the change before and
// after adding the shard limit. It changes nothing.
func (a Streams) admitResize(ctx context.Context, e *catalog.Entry, change catalog.Change) (requested, limited catalog.Change, err error) {
	view := a.lazyLeadersView(ctx, e.Spec.Name)
	if requested, err = guardCompaction(e, change); err == nil {
		requested, err = a.admitFormerShards(e, requested, view)
	}
	if err == nil {
		limited, err = a.protectRecords(e, requested, view)
	}
	return requested, limited, err
}

// addShards increases the shard count without seals, and records the addition if the format version allows it.
func (a Streams) addShards(ctx context.Context, e *catalog.Entry, change catalog.Change) (s *registry.Stream, err error) {
	addition := &wire.ShardAddition{From: e.Spec.Shards, To: *change.Shards}
	record := a.Now != nil && a.Capabilities.Enabled(capability.ShardHistory)
	commit := func() (*registry.Stream, error) {
		if record {
			change.Addition, addition.TimeMicros = addition, a.Now().UnixMicro()
		}
		return a.Registry.Update(ctx, e.Spec.Name, change)
	}
	if !a.mayHaveCommits(e) {
		return commit()
	}
	change.If.Incarnation = cmp.Or(change.If.Incarnation, e.Incarnation)
	if addition.Tails, err = a.fenceAll(ctx, e, addition.To); err == nil {
		if s, err = commit(); err == nil || outcomeUnknown(ctx, err) {
			return s, err
		}
	}
	if errors.Is(err, catalog.ErrConflict) {
		if now, _ := a.newestEntry(ctx, e.Spec.Name); now != nil && now.Spec.Shards == addition.To {
			return nil, err // a concurrent addition of the same shards has succeeded, and still needs the fence
		}
	}
	a.unfenceAll(ctx, e, addition.To)
	return nil, err
}

// awaitRetry waits for fenceRetryInterval. It reports false if ctx ends first.
func awaitRetry(ctx context.Context) bool {
	return sleep.For(ctx, fenceRetryInterval) == nil
}

func outcomeUnknown(ctx context.Context, err error) bool {
	e, ok := errors.AsType[*admin.Error](adminError(err))
	return ctx.Err() != nil || ok && e.Retry == admin.RetryOutcomeUnknown
}

// newestEntry returns a stream's catalog entry, or nil if there is none. In a cluster, it syncs the catalog first.
func (a Streams) newestEntry(ctx context.Context, name catalog.Name) (e *catalog.Entry, err error) {
	if a.Peers != nil {
		if err = a.Peers.Cluster.Sync(ctx); errors.Is(err, peer.ErrUnreachable) {
			err = unavailableError("the metadata leader did not respond: %v", err)
		}
	}
	return a.Registry.Stored(name), err
}

// mayHaveCommits reports whether e is a stream that can gain shards and store commit state.
func (a Streams) mayHaveCommits(e *catalog.Entry) bool {
	return e != nil && !e.Deleting && !e.Restore.Pending && !e.Spec.Name.IsCache() && e.Spec.HasLog() &&
		(a.Peers == nil || a.Peers.Cluster.Serves(capability.ShardState))
}

// fenceAll makes every shard reject state changes that were routed with fewer than count shards. It fails if a shard
// already has commit state. It returns the next offset of each shard, or 0 for a lost shard.
func (a Streams) fenceAll(ctx context.Context, e *catalog.Entry, count uint32) ([]uint64, error) {
	tails := make([]uint64, e.Spec.Shards)
	return tails, a.eachShard(ctx, e, func(ctx context.Context, shard logRequest) error {
		for {
			resp, err := a.fence(ctx, fenceRequest{logRequest: shard, Count: count})
			switch {
			case err == nil && resp.HasState:
				return commitStateError(e, shard.Shard)
			case err == nil:
				tails[shard.Shard] = resp.Next
				return nil
			case !awaitRetry(ctx):
				return unavailableError("cannot add shards to stream %s until shard %d has been checked for commit state: %v%s", e.Spec.Name, shard.Shard, err, a.repeatCaution(e))
			}
		}
	})
}

func commitStateError(e *catalog.Entry, shard uint32) error {
	return fatalError(admin.CodeRefused, "cannot add shards to stream %s: shard %d holds commit state, which would not move with its entities; "+
		"copy the records and state to a stream with more shards, or save the state with 'felix backup create' and delete its keys", e.Spec.Name, shard)
}

func (a Streams) unfenceAll(ctx context.Context, e *catalog.Entry, count uint32) {
	_ = a.eachShard(context.WithoutCancel(ctx), e, func(ctx context.Context, shard logRequest) error {
		_, _ = a.fence(ctx, fenceRequest{logRequest: shard, Count: count, Release: true}) // on an error, the fence expires anyway
		return nil
	})
}

// eachShard calls f for each shard that is not lost, and returns the first error.
func (a Streams) eachShard(ctx context.Context, e *catalog.Entry, f func(context.Context, logRequest) error) error {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(fenceConcurrency)
	for i := range e.Spec.Shards {
		if a.Peers == nil || !a.Peers.Cluster.State().ShardLost(e, i) {
			g.Go(func() error {
				return f(ctx, logRequest{Name: admin.SpecOf(e.Spec).Name, Incarnation: e.Incarnation, Shard: i})
			})
		}
	}
	return g.Wait()
}

// fenceRequest calls FenceCommits, or UnfenceCommits if Release is set, on the broker that serves a shard.
type fenceRequest struct {
	logRequest

	Count   uint32 `json:"count"`
	Release bool   `json:"release,omitempty"`
}

type fenceResponse struct {
	HasState bool   `json:"has_state,omitempty"`
	Next     uint64 `json:"next,omitempty"`
}

func (req *fenceRequest) run(ctx context.Context, streams *registry.Registry) (resp fenceResponse, err error) {
	switch _, st := req.findShard(streams); {
	case st.Route.Local == nil:
		return resp, errShardNotServed
	case req.Release:
		st.Route.Local.UnfenceCommits(req.Count)
		return resp, nil
	default:
		resp.HasState, resp.Next, err = st.Route.Local.FenceCommits(ctx, req.Count, fenceDuration)
		return resp, err
	}
}

func (s *Peers) registerFences(streams *registry.Registry) {
	s.Transport.HandleCall(methodFence, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var req fenceRequest
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("broker: decode commit fence request: %w", err)
		}
		return req.run(ctx, streams)
	})
}

// fence runs a request here or on the broker that serves the shard.
func (a Streams) fence(ctx context.Context, req fenceRequest) (resp fenceResponse, err error) {
	_, st := req.findShard(a.Registry)
	if a.Peers == nil || st.Route.Node == "" {
		return req.run(ctx, a.Registry)
	}
	err = a.Peers.Transport.Call(ctx, st.Route.Node, methodFence, req, &resp)
	if e, ok := errors.AsType[*peer.Error](err); ok && e.Code == peer.CodeUnknownMethod && !req.Release {
		resp.HasState, err = a.hasCommitState(ctx, req.logRequest)
	}
	return resp, err
}

// hasCommitState reports whether a shard has commit state, for brokers whose release cannot fence commits. It reads
// only the first page of state, because only the few keys of TableShard sort before commit state.
func (a Streams) hasCommitState(ctx context.Context, shard logRequest) (bool, error) {
	shard.Op = opReadState
	page, err := Backups{a}.dispatch(ctx, shard)
	if err != nil {
		return false, err
	}
	entries, err := shardstate.ParseChanges(page.Records)
	return slices.ContainsFunc(entries, func(c shardstate.Change) bool { return c.Table == shardstate.TableCommits }), err
}
