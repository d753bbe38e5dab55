package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
)

// Backups implements admin.Backups. It forwards each log operation to the broker that serves the shard.
type Backups struct{ Streams }

// ReadLog implements admin.Backups.
func (a Backups) ReadLog(ctx context.Context, shard admin.ShardRef, from uint64) (admin.LogPage, error) {
	req, err := a.newLogRequest(ctx, shard, opRead)
	if err != nil {
		return admin.LogPage{}, err
	}
	req.Offset, req.Stored, req.HoldTombstones = from, shard.PageVersion == admin.StoredPages, shard.HoldTombstones
	if req.MaxBytes = shard.MaxBytes; shard.Wait > 0 {
		req.WaitFor = shard.WaitFor
	}
	resp, err := a.dispatch(ctx, req)
	return admin.LogPage{
		OldestOffset: resp.Oldest, NextOffset: resp.Next, Records: resp.Records, HasState: resp.State, HasMessageIDs: resp.IDs,
		Compaction: admin.LogCompaction(resp.Compaction), Shards: resp.Shards, SealedEpoch: resp.SealedEpoch,
	}, err
}

// ImportLog implements admin.Backups.
func (a Backups) ImportLog(ctx context.Context, shard admin.ShardRef, records []byte) (admin.ImportResult, error) {
	req, err := a.newLogRequest(ctx, shard, opImport)
	if err != nil {
		return admin.ImportResult{}, err
	}
	if err := a.admitPage(records); err != nil {
		return admin.ImportResult{}, adminError(err)
	}
	if err := a.markCompacted(ctx, shard, records); err != nil {
		return admin.ImportResult{}, adminError(err)
	}
	req.Records, req.Source, req.Privileged = records, logCompaction(shard.Source), shard.Privileged
	req.IDsEnd = shard.MessageIDsEnd
	resp, err := a.dispatch(ctx, req)
	return admin.ImportResult{NextOffset: resp.Next}, err
}

// admitPage returns an error if a page needs a format that is not finalized, or expands too much.
func (a Backups) admitPage(page []byte) error {
	switch c := logpage.Describe(page); {
	case c.ExpandedBytes > logpage.MaxBytes:
		return fatalError(admin.CodeInvalidRequest, "the records expand to %d bytes, which exceeds the limit of %d", c.ExpandedBytes, logpage.MaxBytes)
	case c.Compacted && !a.Capabilities.Enabled(capability.Compaction):
		return a.Capabilities.Require(capability.Compaction)
	case c.Compressed:
		return a.Capabilities.Require(capability.CompressedBatches)
	}
	return nil
}

// BeginRestore implements admin.Backups.
func (a Backups) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	spec, err := req.Spec.CatalogSpec()
	if err != nil {
		return admin.Stream{}, err
	}
	if req.HighestOffset > math.MaxInt64 {
		return admin.Stream{}, fatalError(admin.CodeInvalidRequest, "highest_offset %d is out of range", req.HighestOffset)
	}
	if a.Peers == nil && spec.Durability == catalog.Quorum {
		spec.Durability = catalog.Durable
	}
	if spec.Durability == catalog.Postgres {
		if err := a.checkDatabaseStream(ctx, spec.Name, req.FirstOffsets); err != nil {
			return admin.Stream{}, err
		}
		req.FirstOffsets = nil
	}
	cmd := catalog.CreateStream{Spec: spec, Owner: req.Spec.Owner.CatalogOwner(), Origin: &catalog.Origin{
		Source: req.Source, FirstOffsets: req.FirstOffsets, ResumeOffset: seglog.ResumeOffset(time.Now(), req.HighestOffset),
	}}
	if a.Capabilities.Enabled(capability.ShardHistory) { // otherwise the response shows that the history was dropped
		cmd.Origin.ShardHistory = req.ShardHistory
	}
	if a.Capabilities.Enabled(capability.KeyPlacements) {
		cmd.Origin.Placement = req.Placement
	}
	if !a.Capabilities.Enabled(capability.SealedEpochs) {
		cmd.Origin.ShardHistory = cmd.Origin.ShardHistory.Unsealed()
	}
	if a.Capabilities.Enabled(capability.ShardLimits) {
		cmd.Spec.ShardBytes = sizelimit.AfterRestore(&spec)
	} else if req.UnequalShards {
		err := fatalError(admin.CodeInvalidRequest, `"unequal_shards" requires format version %d`, capability.ShardLimits.Version())
		err.Detail = &admin.Detail{Reason: admin.ReasonUnequalShards} // released commands match the quoted field instead
		return admin.Stream{}, err
	}
	s, _, err := a.Registry.CreateFrom(ctx, cmd)
	if err != nil {
		return admin.Stream{}, adminError(err)
	}
	return a.streamView(s), nil
}

// checkDatabaseStream rejects the restore of a Postgres stream that would not begin at its original
// offset. That offset selects both the stream's records and its state in the database.
func (a Backups) checkDatabaseStream(ctx context.Context, name catalog.Name, firstOffsets []uint64) error {
	if len(firstOffsets) > 1 {
		return fatalError(admin.CodeInvalidRequest, "got %d first offsets for a Postgres stream", len(firstOffsets))
	}
	if a.Peers != nil {
		ctx, cancel := context.WithTimeout(ctx, logTimeout)
		defer cancel()
		if err := a.Peers.Cluster.Sync(ctx); err != nil {
			return adminError(err)
		}
	}
	original, first := cmp.Or(firstOffsets...), a.Registry.FirstOffset(name)
	if first == original || a.Registry.Get(name) != nil { // if the stream exists, the catalog accepts or rejects the request
		return nil
	}
	cause := "because a deleted stream has used the earlier offsets, so it would lack its records, consumer groups and commit values"
	if first < original {
		cause = "because it had been recreated, so it would include older records and lack its consumer groups and commit values"
	}
	err := fatalError(admin.CodeConflict, "Postgres stream %s would begin at offset %d instead of %d, %s", name, first, original, cause)
	err.Detail = &admin.Detail{Reason: admin.ReasonFirstOffset}
	return err
}

// FinishRestore implements admin.Backups.
func (a Backups) FinishRestore(ctx context.Context, name admin.Name, req admin.FinishRestoreRequest) (admin.Stream, error) {
	s, err := a.lookupIncarnation(ctx, name, req.Incarnation)
	if err != nil {
		return admin.Stream{}, err
	}
	switch e := s.Entry; {
	case e.Restore == catalog.Restore{}:
		return admin.Stream{}, notRestoringError(e)
	case !e.Restore.Pending:
		return a.streamView(s), nil
	case len(req.NextOffsets) != int(e.Spec.Shards):
		return admin.Stream{}, fatalError(admin.CodeInvalidRequest, "got %d next offsets for %d shards", len(req.NextOffsets), e.Spec.Shards)
	}
	for i, next := range req.NextOffsets {
		if _, err := a.dispatch(ctx, logRequest{Op: opFinish, Name: name, Incarnation: req.Incarnation, Shard: uint32(i), Offset: next}); err != nil {
			return admin.Stream{}, err
		}
	}
	s, err = a.Registry.Update(ctx, name.CatalogName(), catalog.Change{FinishRestore: true, If: catalog.Condition{Incarnation: req.Incarnation}})
	if err != nil {
		return admin.Stream{}, adminError(err)
	}
	return a.streamView(s), nil
}

// newLogRequest validates a shard reference and returns the request for op on that shard's log.
func (a Backups) newLogRequest(ctx context.Context, shard admin.ShardRef, op logOp) (logRequest, error) {
	s, err := a.lookupIncarnation(ctx, shard.Name, shard.Incarnation)
	if err != nil {
		return logRequest{}, err
	}
	if spec := &s.Entry.Spec; shard.Shard >= spec.Shards || !spec.HasLog() {
		return logRequest{}, fatalError(admin.CodeInvalidRequest, "%s stream %s has no log for shard %d", spec.Durability, shard.Name, shard.Shard)
	}
	return logRequest{Op: op, Name: shard.Name, Incarnation: shard.Incarnation, Shard: shard.Shard, RoleEpoch: shard.Epoch}, nil
}

// lookupIncarnation returns one incarnation of a stream. It syncs the catalog before reporting that the stream was
// deleted, because a backup omits deleted streams and this broker's catalog may be stale.
func (a Backups) lookupIncarnation(ctx context.Context, name admin.Name, id string) (*registry.Stream, error) {
	if id == "" {
		return nil, fatalError(admin.CodeInvalidRequest, "the stream's incarnation is required")
	}
	if s := a.Registry.Get(name.CatalogName()); s != nil && s.Entry.Incarnation == id && !s.Entry.Deleting {
		return s, nil
	}
	if a.Peers != nil {
		ctx, cancel := context.WithTimeout(ctx, logTimeout)
		defer cancel()
		if err := a.Peers.Cluster.Sync(ctx); err != nil {
			return nil, adminError(err)
		}
		if e := a.Peers.Cluster.State().Lookup(name.CatalogName()); e != nil && e.Incarnation == id && !e.Deleting {
			return nil, unavailableError("this broker has not opened stream %s yet", name)
		}
	}
	err := fatalError(admin.CodeNotFound, "stream %s was deleted", name)
	err.Detail = &admin.Detail{Reason: admin.ReasonStreamDeleted}
	return nil, err
}

func fatalError(code admin.Code, format string, args ...any) *admin.Error {
	return &admin.Error{Code: code, Retry: admin.RetryFatal, Message: fmt.Sprintf(format, args...)}
}

func unavailableError(format string, args ...any) *admin.Error {
	return &admin.Error{Code: admin.CodeShardUnavailable, Retry: admin.RetryAfter, Message: fmt.Sprintf(format, args...)}
}

func notRestoringError(e *catalog.Entry) *admin.Error {
	return fatalError(admin.CodeConflict, "stream %s is not being restored", e.Spec.Name)
}
