package adminapi

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/rules/offsetgap"
)

// A role changes first in the catalog, where the epoch orders competing requests, and then in each shard's log. Only the
// last step of a promotion has the opposite order, so that the catalog shows an interrupted promotion.

var _ admin.Standbys = Backups{}

// CreateStandby implements admin.Standbys.
func (a Backups) CreateStandby(ctx context.Context, req admin.StandbyRequest) (admin.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	spec, source, err := a.sourceOf(&admin.StandbyUpdate{
		Spec: &req.Spec, ShardHistory: req.ShardHistory, FirstOffsets: req.FirstOffsets, Layout: req.Layout, SourceVersion: req.SourceVersion,
	})
	if err != nil {
		return admin.Stream{}, err
	}
	if a.Peers == nil && spec.Durability == catalog.Quorum {
		spec.Durability = catalog.Durable
	}
	if spec.Durability == catalog.Postgres {
		if err := a.checkDatabaseStream(ctx, spec.Name, req.FirstOffsets); err != nil {
			return admin.Stream{}, err
		}
	}
	if req.Origin == "" {
		if req.Origin = req.Source; req.Restored {
			req.Origin = stream.RestoredPrefix + req.Source
		}
	}
	standby := &catalog.NewStandby{Peer: req.Source, Origin: req.Origin, Turn: req.Turn, Source: source}
	if a.Capabilities.Enabled(capability.RoleReasons) {
		standby.Incomplete, standby.Resync, standby.SourceCreated = req.Incomplete, req.Resync, req.SourceCreatedAt.UTC()
	}
	s, _, err := a.Registry.CreateFrom(ctx, catalog.CreateStream{Spec: *spec, Standby: standby})
	if err != nil {
		return admin.Stream{}, adminError(err)
	}
	return a.standbyView(ctx, s), nil
}

func (a Backups) sourceOf(req *admin.StandbyUpdate) (*catalog.StreamSpec, catalog.SourceState, error) {
	spec, err := req.Spec.CatalogSpec()
	spec.ShardBytes = max(req.Layout.ShardMaxBytes, 0)
	if !a.Capabilities.Enabled(capability.KeyPlacements) { // subscribers of the standby then read every shard
		req.Layout.Placements = nil
	}
	return &spec, catalog.SourceState{
		Version: req.SourceVersion, FirstOffsets: req.FirstOffsets, ShardHistory: req.ShardHistory,
		EndedEpochs: req.Layout.EndedEpochs, Routed: req.Layout.Routed, RoutedTails: req.Layout.RoutedTails, Placements: req.Layout.Placements,
	}, err
}

// standbyView applies a standby's entry to its available shards, and describes the stream.
func (a Backups) standbyView(ctx context.Context, s *registry.Stream) admin.Stream {
	adopting, cancel := context.WithTimeout(ctx, openWait)
	defer cancel()
	_, _ = a.stepShards(adopting, s.Entry, roleAdopt, 0) // the next import or a Completer applies it to the others
	return a.view(ctx, s)
}

// UpdateStandby implements admin.Standbys.
func (a Backups) UpdateStandby(ctx context.Context, name admin.Name, req admin.StandbyUpdate) (admin.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	e, err := a.roleEntry(ctx, name, req.Incarnation)
	if err != nil {
		return admin.Stream{}, err
	}
	step := catalog.MirrorStep{Action: catalog.FollowSource, Epoch: req.Epoch}
	switch {
	case req.AbortSwitch:
		step.Action = catalog.AbortSwitch
	case req.RoleReason != nil:
		step.Action, step.RoleReason = catalog.SetRoleReason, *req.RoleReason
	case req.Stopped != "":
		step.Action, step.Reason = catalog.StopStandby, strings.ToValidUTF8(req.Stopped[:min(len(req.Stopped), catalog.MaxStopReasonBytes)], "")
	case req.Spec == nil:
		return admin.Stream{}, fatalError(admin.CodeInvalidRequest, `the update of a standby needs "spec" or "stopped"`)
	case req.Spec.Shards > catalog.MaxShards:
		return admin.Stream{}, fatalError(admin.CodeInvalidRequest, "shards %d: must be at most %d", req.Spec.Shards, catalog.MaxShards)
	default:
		if step.Spec, step.Source, err = a.sourceOf(&req); err != nil {
			return admin.Stream{}, err
		}
	}
	s, err := a.stepCatalog(ctx, e, step)
	if err != nil {
		return admin.Stream{}, err
	}
	return a.standbyView(ctx, s), nil
}

// DemoteStream implements admin.Standbys.
func (a Backups) DemoteStream(ctx context.Context, name admin.Name, req admin.DemoteRequest) (admin.Demoted, error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	e, err := a.roleEntry(ctx, name, req.Incarnation)
	if err == nil && !req.Force { // an unavailable shard must not leave the others read-only
		_, err = a.stepShards(ctx, e, roleCheck, 0)
	}
	if err != nil {
		return admin.Demoted{}, err
	}
	s, err := a.stepCatalog(ctx, e, catalog.MirrorStep{
		Action: catalog.Demote, Epoch: req.Epoch, Successor: req.Successor, Force: req.Force, RoleReason: a.impliedReason(req.Force),
	})
	if err != nil {
		return admin.Demoted{}, err
	}
	if m := s.Entry.Mirror; !m.Standby || m.Promoting || m.Peer != req.Successor || m.Epoch-req.Epoch > 1 {
		return admin.Demoted{}, roleChangingError(e)
	}
	if req.Force {
		return admin.Demoted{Stream: a.standbyView(ctx, s), NextOffsets: []uint64{}}, nil
	}
	ends, err := a.stepShards(ctx, s.Entry, roleFence, 0)
	if err != nil {
		return admin.Demoted{}, err
	}
	return admin.Demoted{Stream: a.view(ctx, s), NextOffsets: ends}, nil
}

// PromoteStream implements admin.Standbys.
func (a Backups) PromoteStream(ctx context.Context, name admin.Name, req admin.PromoteRequest) (admin.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	if req.HighestOffset > math.MaxInt64 {
		return admin.Stream{}, fatalError(admin.CodeInvalidRequest, "highest_offset %d is out of range", req.HighestOffset)
	}
	reason, err := a.promotionReason(req)
	if err != nil {
		return admin.Stream{}, err
	}
	e, err := a.roleEntry(ctx, name, req.Incarnation)
	if err != nil {
		return admin.Stream{}, err
	}
	switch m := e.Mirror; {
	case req.Epoch > m.Epoch: // the catalog could reach that epoch, and begin the promotion unchecked
		err = fatalError(admin.CodeConflict, "the mirror epoch of stream %s is %d instead of %d", name, m.Epoch, req.Epoch)
	case req.Epoch < m.Epoch || !m.Standby || m.Promoting: // the catalog tells a repeated request from a stale one
	case req.AbortSwitch && (!m.Demoted || m.Reason != admin.RoleSwitch):
		err = fatalError(admin.CodeConflict, "stream %s is not the demoted source of an incomplete switch", name)
	case req.Force, req.AbortSwitch:
		err = a.checkAvailable(ctx, e)
	case m.Stopped == "":
		err = a.checkCopied(ctx, e, req.NextOffsets)
	}
	if err != nil {
		return admin.Stream{}, err
	}
	s, err := a.stepCatalog(ctx, e, catalog.MirrorStep{
		Action: catalog.BeginPromotion, Epoch: req.Epoch, Force: req.Force, Shards: e.Spec.Shards, RoleReason: reason,
	})
	if err == nil && s.Entry.Mirror.Promoting {
		s, err = a.finishPromotion(ctx, s.Entry, req.HighestOffset)
	}
	switch {
	case err != nil:
		return admin.Stream{}, err
	case s.Entry.Mirror.Standby || s.Entry.Mirror.Epoch <= req.Epoch:
		return admin.Stream{}, roleChangingError(e)
	}
	return a.view(ctx, s), nil
}

// impliedReason returns the reason that a demotion stores, or "" if the format version has no reasons.
func (a Backups) impliedReason(forced bool) string {
	switch {
	case !a.Capabilities.Enabled(capability.RoleReasons):
		return ""
	case forced:
		return admin.RoleFailover
	}
	return admin.RoleSwitch
}

// promotionReason returns the reason that a promotion stores. Only the caller knows the purpose of a forced promotion.
func (a Backups) promotionReason(req admin.PromoteRequest) (string, error) {
	switch {
	case req.Force && req.AbortSwitch:
		return "", fatalError(admin.CodeInvalidRequest, `"force" and "abort_switch" exclude each other`)
	case req.RoleReason == "" && req.Force:
		return "", nil
	case req.RoleReason == "":
		return a.impliedReason(false), nil
	case !req.Force || req.RoleReason != admin.RoleFailover && req.RoleReason != admin.RoleDrill:
		return "", fatalError(admin.CodeInvalidRequest, "role_reason %.40q: only a forced promotion has one, and it must be failover or drill", req.RoleReason)
	}
	return req.RoleReason, adminError(a.Capabilities.Require(capability.RoleReasons))
}

// checkAvailable returns an error if a shard would keep a forced promotion from completing.
func (a Backups) checkAvailable(ctx context.Context, e *catalog.Entry) error {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	_, err := a.stepShards(ctx, e, roleAdopt, 0)
	if cause, ok := errors.AsType[*admin.Error](err); ok {
		cause.Message += "; the promotion has not begun: make the shard available, or abandon a Durable shard by removing its broker by force"
	}
	return err
}

// checkCopied returns an error unless a standby has all records and state of a source with the given next offsets.
func (a Backups) checkCopied(ctx context.Context, e *catalog.Entry, want []uint64) error {
	if e.Mirror.Demoted {
		return fatalError(admin.CodeConflict, "stream %s was demoted and has not followed its successor, so only a forced promotion can make it writable", e.Spec.Name)
	}
	ends, err := a.stepShards(ctx, e, roleCheckCopied, 0)
	if err == nil && e.Spec.HasLog() && !slices.Equal(ends, want) {
		return fatalError(admin.CodeConflict, "the shards of standby %s end at offsets %v instead of %v", e.Spec.Name, ends, want)
	}
	return err
}

// finishPromotion opens the shards and then the stream. After a forced promotion they continue above the highest offset.
func (a Backups) finishPromotion(ctx context.Context, e *catalog.Entry, highest uint64) (*registry.Stream, error) {
	ends, err := a.stepShards(ctx, e, roleAdopt, 0)
	if err != nil {
		return nil, err
	}
	var resume uint64
	if e.Mirror.Forced {
		for _, addition := range e.ShardHistory {
			ends = append(ends, addition.Tails...)
		}
		resume = seglog.ResumeOffset(time.Now(), slices.Max(append(ends, highest)))
	}
	if _, err := a.stepShards(ctx, e, roleOpen, resume); err != nil {
		return nil, err
	}
	resume = addedShardStart(slices.Max(append(ends, resume)), e.AddedShardOffset())
	return a.stepCatalog(ctx, e, catalog.MirrorStep{Action: catalog.FinishPromotion, Epoch: e.Mirror.Epoch, Resume: resume})
}

// addedShardStart returns the first offset of shards that are added after a promotion. end is the highest end of the
// stream's shards, and inherited is above the offsets of deleted streams with its name, such as that of a drill.
//
// An added shard must not reuse those offsets, or any that a gap stands for. In a copied stream, subscribers take the
// offsets between the latest end of a gap and a shard's first offset for removed records, so there must be none.
func addedShardStart(end, inherited uint64) uint64 {
	if end < seglog.MinGapEnd && inherited == 0 {
		return 0
	}
	return offsetgap.LatestEnd(max(end, inherited, seglog.MinGapEnd) + offsetgap.Unit - 1)
}

// roleEntry returns the newest entry of one incarnation of a stream.
func (a Backups) roleEntry(ctx context.Context, name admin.Name, incarnation string) (*catalog.Entry, error) {
	if err := a.requireCatalog(); err != nil {
		return nil, err
	}
	e, err := a.newestEntry(ctx, name.CatalogName())
	if err == nil {
		err = a.Capabilities.Require(capability.Standby)
	}
	if err != nil {
		return nil, logError(err)
	}
	s, err := a.lookupIncarnation(ctx, name, incarnation)
	if err == nil && (e == nil || e.Incarnation != incarnation) {
		err = roleChangingError(s.Entry)
	}
	return e, err
}

// stepCatalog stores a step. The result is the stream as this broker serves it, which can be older or newer than the step.
func (a Backups) stepCatalog(ctx context.Context, e *catalog.Entry, step catalog.MirrorStep) (*registry.Stream, error) {
	change := catalog.Change{Mirror: &step, If: catalog.Condition{Incarnation: e.Incarnation}}
	if step.Spec != nil {
		change.Shards = &step.Spec.Shards
	}
	if changesRole := step.Action == catalog.BeginPromotion || step.Action == catalog.Demote; changesRole && step.Epoch == e.Mirror.Epoch {
		a.logAbandonedShards(e, "promotion or demotion")
	}
	s, err := a.Registry.Update(ctx, e.Spec.Name, change)
	return s, adminError(err)
}

func roleChangingError(e *catalog.Entry) error {
	return unavailableError("stream %s is being changed; repeat the request", e.Spec.Name)
}
