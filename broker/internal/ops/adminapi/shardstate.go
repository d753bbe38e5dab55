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
	"felix.dev/felix/broker/internal/lifecycle/statecopy"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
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
	req.Records, req.Privileged = withoutEntries(entries, isNotRestored), shard.Privileged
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

// backupStore hides the stale or partly copied entries of a standby.
type backupStore struct{ *stream.Shard }

func (s backupStore) ReadState(ctx context.Context) (shardstate.View, error) {
	view, err := s.Shard.ReadState(ctx)
	return statecopy.Consistent(view), err
}

func readState(ctx context.Context, e *catalog.Entry, s *backend.Shard, cursor string) (logResponse, error) {
	if e.Restore.Pending {
		return logResponse{}, restorePendingError()
	}
	if cursor == admin.CursorFirstPage {
		view, err := backupStore{s.Shard}.ReadState(ctx)
		if err != nil {
			return logResponse{}, err
		}
		entries, _ := view.Page(nil, "")
		return logResponse{Next: view.Next, Records: withoutEntries(entries, shardstate.Change.IsLocal)}, nil
	}
	page, err := s.Exports.Read(ctx, backupStore{s.Shard}, cursor)
	if cursor == "" {
		page.Entries = withoutEntries(page.Entries, shardstate.Change.IsLocal)
	}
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
	return logResponse{Next: s.Mark()}, importStateError(err, req.Privileged)
}

func importStateError(err error, privileged bool) error {
	if rejected, ok := errors.AsType[*stream.Error](err); errors.Is(err, shardstate.ErrCorrupt) || ok && rejected.Code == wire.CodeLimitExceeded {
		err = fatalError(admin.CodeInvalidRequest, "%v", err)
	}
	// A privileged import has already used all memory that a broker can spare, so a retry would not help.
	if full, ok := errors.AsType[*statemem.FullError](err); ok && privileged && full.StoredLimit > 0 {
		err = fatalError(admin.CodeConflict, "%v", full)
	}
	return err
}

// isNotRestored reports whether a restore omits c. A restored stream starts in its first epoch, and is not in a mirror.
func isNotRestored(c shardstate.Change) bool {
	return c.IsLocal() || c.Table == shardstate.TableShard && c.Key == shardstate.KeySeal
}

// withoutEntries removes the matching entries from a page of state.
func withoutEntries(page []byte, match func(shardstate.Change) bool) []byte {
	entries, _ := shardstate.ParseChanges(page) // the state machine rejects a malformed page
	if !slices.ContainsFunc(entries, match) {
		return page
	}
	return shardstate.AppendChanges(nil, slices.DeleteFunc(entries, match)...)
}
