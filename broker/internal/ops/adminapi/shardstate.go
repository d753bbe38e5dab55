package adminapi

import (
	"context"
	"errors"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

var _ admin.StateBackups = Backups{}

// ReadState implements admin.StateBackups.
func (a Backups) ReadState(ctx context.Context, shard admin.ShardRef, cursor string) (admin.StatePage, error) {
	req, err := a.newLogRequest(ctx, shard, opReadState)
	if err != nil {
		return admin.StatePage{}, err
	}
	req.Cursor = cursor
	resp, err := a.dispatch(ctx, req)
	return admin.StatePage{NextOffset: resp.Next, Entries: resp.Records, Cursor: resp.Cursor}, err
}

// ImportState implements admin.StateBackups.
func (a Backups) ImportState(ctx context.Context, shard admin.ShardRef, entries []byte) (admin.ImportResult, error) {
	req, err := a.newLogRequest(ctx, shard, opImportState)
	if err != nil {
		return admin.ImportResult{}, err
	}
	if err := a.requireStateFormats(entries); err != nil {
		return admin.ImportResult{}, adminError(err)
	}
	req.Records, req.Privileged = withoutSeal(entries), shard.Privileged
	resp, err := a.dispatch(ctx, req)
	return admin.ImportResult{NextOffset: resp.Next}, err
}

// requireStateFormats returns an error unless the deployment may store each of the encoded entries.
func (a Backups) requireStateFormats(entries []byte) error {
	if err := a.Capabilities.Require(capability.ShardState); err != nil {
		return err
	}
	for _, format := range []struct {
		capability capability.Capability
		uses       func(shardstate.Change) bool
	}{
		{capability.Compaction, shardstate.Change.IsCompaction},
		{capability.MessageIDs, shardstate.Change.IsMessageID},
		{capability.GroupPolicies, groups.UsesPolicies},
		{capability.CounterRemoval, cache.ExpiresCounter},
		{capability.KafkaOffsets, shardstate.Change.IsKafkaOffset},
	} {
		if disabled := a.Capabilities.Require(format.capability); disabled != nil {
			changes, _ := shardstate.ParseChanges(entries) // the shard rejects malformed entries
			if slices.ContainsFunc(changes, format.uses) {
				return disabled
			}
		}
	}
	return nil
}

func readState(ctx context.Context, s *backend.Shard, cursor string) (logResponse, error) {
	if cursor == admin.CursorFirstPage {
		view, err := s.ReadState(ctx)
		if err != nil {
			return logResponse{}, err
		}
		entries, _ := view.Page(nil, "")
		return logResponse{Next: view.Next, Records: entries}, nil
	}
	page, err := s.Exports.Read(ctx, s.Shard, cursor)
	if errors.Is(err, shardstate.ErrCursor) {
		err = fatalError(admin.CodeConflict, "%v", err)
	}
	return logResponse{Next: page.Next, Records: page.Entries, Cursor: page.Cursor}, err
}

func importState(ctx context.Context, e *catalog.Entry, s *backend.Shard, req *logRequest) (logResponse, error) {
	if !e.Restore.Pending {
		return logResponse{}, notRestoringError(e)
	}
	_, err := s.Execute(ctx, shardstate.Command{Machine: shardstate.MachineLoad, Data: req.Records, Privileged: req.Privileged})
	if rejected, ok := errors.AsType[*stream.Error](err); errors.Is(err, shardstate.ErrCorrupt) || ok && rejected.Code == wire.CodeLimitExceeded {
		err = fatalError(admin.CodeInvalidRequest, "%v", err)
	}
	// A privileged import has already used all memory that a broker can spare, so a retry would not help.
	if full, ok := errors.AsType[*statemem.FullError](err); ok && req.Privileged && full.StoredLimit > 0 {
		err = fatalError(admin.CodeConflict, "%v", full)
	}
	return logResponse{Next: s.Mark()}, err
}

// withoutSeal removes the seal from a page of state, because a restored stream starts in its first epoch.
func withoutSeal(page []byte) []byte {
	entries, _ := shardstate.ParseChanges(page) // the state machine rejects a malformed page
	i := slices.IndexFunc(entries, func(c shardstate.Change) bool { return c.Table == shardstate.TableShard && c.Key == shardstate.KeySeal })
	if i < 0 {
		return page
	}
	return shardstate.AppendChanges(nil, slices.Delete(entries, i, i+1)...)
}
