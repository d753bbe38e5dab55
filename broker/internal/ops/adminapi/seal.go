package adminapi

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// A sealed addition stores its intent in the catalog, seals the epoch in every shard, and ends the epoch with the new
// count. Each step can be repeated, also concurrently by another broker. See docs/internals/epochs.md.

const methodSeal = "shard.seal.v1"

// sealsAddition reports whether a change is a valid addition of shards that can be sealed.
func (a Streams) sealsAddition(e *catalog.Entry, change catalog.Change) bool {
	after := change.Apply(e.Spec)
	return after.Shards > e.Spec.Shards && after.Validate() == nil && e.Spec.CanSeal() && !e.Deleting && !e.Restore.Pending &&
		a.Now != nil && a.Capabilities.Enabled(capability.SealedEpochs)
}

// addSealed adds shards. The protected parameter is the result of protectRecords for the requested change.
func (a Streams) addSealed(ctx context.Context, e *catalog.Entry, requested, protected catalog.Change) (*registry.Stream, error) {
	if e.Epochs.Sealing {
		if err := a.resumeAddition(ctx, e); err != nil && !errors.Is(err, catalog.ErrConflict) {
			requested.If = catalog.Condition{}
			if hasCode(err, admin.CodeShardUnavailable) && !reflect.DeepEqual(&requested, e.Epochs.Adding) { // this request was not stored
				err = unavailableError("cannot add shards to stream %s while its addition to %d shards waits for a shard", e.Spec.Name, e.Epochs.PendingShards())
			}
			return nil, err
		}
		return nil, fmt.Errorf("%w: shards were added concurrently", catalog.ErrConflict)
	}
	// Publishers wait while an epoch is sealed, so first check that every shard can seal.
	if _, err := a.sealAll(ctx, e, 0); err != nil {
		return nil, err
	}
	if err := a.beginSealing(ctx, e, requested); err != nil {
		return nil, err
	}
	return a.sealAndActivate(ctx, e, protected)
}

func (a Streams) beginSealing(ctx context.Context, e *catalog.Entry, change catalog.Change) error {
	only := change.If
	if change.If = (catalog.Condition{}); change.Owner != nil && *change.Owner == e.Owner { // a repeated change of owner
		only.Owner = nil
	}
	return a.Registry.Step(ctx, e, only, catalog.EpochStep{Action: catalog.BeginSealing, Epoch: e.Epochs.Current(), Adding: &change})
}

func (a Streams) endEpoch(ctx context.Context, e *catalog.Entry, how catalog.EpochAction) error {
	return a.Registry.Step(ctx, e, catalog.Condition{}, catalog.EpochStep{Action: how, Epoch: e.Epochs.Current()})
}

// resumeAddition continues the addition in e.Epochs.Adding, for which sealing has begun.
func (a Streams) resumeAddition(ctx context.Context, e *catalog.Entry) error {
	change, err := a.protectRecords(e, *e.Epochs.Adding, a.lazyLeadersView(ctx, e.Spec.Name))
	if err != nil {
		return a.abandon(ctx, e, catalog.EndEpoch, err)
	}
	_, err = a.sealAndActivate(ctx, e, change)
	return err
}

func (a Streams) sealAndActivate(ctx context.Context, e *catalog.Entry, change catalog.Change) (*registry.Stream, error) {
	tails, err := a.sealAll(ctx, e, e.Epochs.Current())
	switch {
	case hasCode(err, admin.CodeRefused):
		return nil, a.abandon(ctx, e, catalog.EndEpoch, err)
	case err != nil:
		return nil, a.abandon(ctx, e, catalog.PostponeAddition, err)
	}
	change.If = catalog.Condition{Incarnation: e.Incarnation}
	change.Step = &catalog.EpochStep{Action: catalog.EndEpoch, Epoch: e.Epochs.Current()}
	change.Addition = &wire.ShardAddition{From: e.Spec.Shards, To: *change.Shards, TimeMicros: a.Now().UnixMicro(), Tails: tails, Sealed: true}
	s, err := a.Registry.Update(ctx, e.Spec.Name, change)
	if err == nil || errors.Is(err, catalog.ErrConflict) || outcomeUnknown(ctx, err) || hasCode(err, admin.CodeNoLeader) || hasCode(err, admin.CodeDraining) {
		return s, err
	}
	_ = a.endEpoch(ctx, e, catalog.EndEpoch) // fails if the update was stored and only a new shard failed to open
	return nil, err
}

// abandon ends the epoch without adding shards, which lets publishers continue. It returns the cause, unless another
// broker has ended the epoch. After any other failure, a Completer tries again.
func (a Streams) abandon(ctx context.Context, e *catalog.Entry, how catalog.EpochAction, cause error) error {
	if err := a.endEpoch(ctx, e, how); errors.Is(err, catalog.ErrConflict) {
		return err
	}
	return cause
}

func hasCode(err error, code admin.Code) bool {
	e, ok := errors.AsType[*admin.Error](adminError(err))
	return ok && e.Code == code
}

// sealAll calls SealEpoch on every shard. It returns the tails, with 0 for a lost shard.
func (a Streams) sealAll(ctx context.Context, e *catalog.Entry, epoch uint32) ([]uint64, error) {
	tails := make([]uint64, e.Spec.Shards)
	return tails, a.eachShard(ctx, e, func(ctx context.Context, shard logRequest) error {
		resp, err := callShard(ctx, a, methodSeal, sealRequest{shard, epoch})
		switch {
		case err != nil && epoch == 0:
			return unavailableError("cannot add shards to stream %s while shard %d accepts no writes: %v%s", e.Spec.Name, shard.Shard, err, a.repeatCaution(e))
		case err != nil && len(a.lostShards(e)) > 0:
			return pendingError("the addition of shards to stream %s will be cancelled, because it has lost shards and shard %d accepts no writes: %v", e.Spec.Name, shard.Shard, err)
		case err != nil:
			return pendingError("shards will be added to stream %s in the background once shard %d accepts writes: %v%s", e.Spec.Name, shard.Shard, err, a.repeatCaution(e))
		case resp.HasState:
			return commitStateError(e, shard.Shard)
		}
		tails[shard.Shard] = resp.Next
		return nil
	})
}

type sealRequest struct {
	logRequest

	Epoch uint32 `json:"epoch"`
}

func (req sealRequest) serve(ctx context.Context, s *stream.Shard) (resp fenceResponse, err error) {
	if resp.Next, err = s.SealEpoch(ctx, req.Epoch); errors.Is(err, stream.ErrCommitState) {
		return fenceResponse{HasState: true}, nil
	}
	return resp, err
}
