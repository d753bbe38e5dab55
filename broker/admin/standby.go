package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/mirrorrole"
	"felix.dev/felix/internal/rules/oldbroker"
)

// Standbys creates standby streams and changes their roles. A Config.Backups can implement it. Every method is idempotent.
type Standbys interface {
	CreateStandby(ctx context.Context, req StandbyRequest) (Stream, error)
	UpdateStandby(ctx context.Context, name Name, req StandbyUpdate) (Stream, error)
	DemoteStream(ctx context.Context, name Name, req DemoteRequest) (Demoted, error)
	PromoteStream(ctx context.Context, name Name, req PromoteRequest) (Stream, error)
}

// ReasonStandby is the reason of an error for a change that a standby stream does not accept.
const ReasonStandby = "standby"

// ReasonSuperseded is the reason of an error for the standby of a source whose successor was deleted after a failover.
const ReasonSuperseded = "superseded"

// The values of Mirror.Reason.
const (
	RoleSwitch        = mirrorrole.Switch        // a planned switch promoted or demoted the stream
	RoleSwitchAborted = mirrorrole.SwitchAborted // the standby has returned a planned switch to its source
	RoleFailover      = mirrorrole.Failover      // the stream was promoted by force, or made read-only after that
	RoleDrill         = mirrorrole.Drill         // the stream was promoted by force, and its source remains in production
	RoleSourceDeleted = mirrorrole.SourceDeleted // a mirror no longer finds the standby's source
	RoleIncomplete    = mirrorrole.Incomplete    // the standby has not caught up since it was created
)

// Mirror is a stream's role in mirroring between clusters.
type Mirror struct {
	// Whether the stream accepts only the records and settings of its peer.
	Standby bool `json:"standby,omitempty"`
	// Counter that rises with each change of the role. A request with another value fails with a conflict.
	Epoch uint64 `json:"epoch,omitempty"`
	// Identity of the stream that assigned the first offsets, which subscribers see. Empty if that is this stream.
	Origin string `json:"origin,omitempty"`
	// Incarnation of the stream in the other cluster.
	Peer string `json:"peer,omitempty"`
	// Number of promotions in the shared history. A demoted stream already counts that of its successor.
	Turn uint64 `json:"turn,omitempty"`
	// Whether the stream was demoted and has not begun to follow its successor.
	Demoted bool `json:"demoted,omitempty"`
	// Whether a promotion is incomplete. The stream then accepts neither imports nor writes.
	Promoting bool `json:"promoting,omitempty"`
	// Whether the current or last promotion was forced.
	Forced bool `json:"forced,omitempty"`
	// Why copying has stopped permanently.
	Stopped string `json:"stopped,omitempty"`
	// Why the stream has its role: switch, switch_aborted, failover, drill, source_deleted or incomplete. Empty for an
	// ordinary standby, and for a role that was set before format version 9 was finalized.
	Reason string `json:"reason,omitempty"`
}

// SourceLayout is the state of a source stream that a standby adopts together with its settings.
type SourceLayout struct {
	// Number of routing epochs that have ended.
	EndedEpochs uint32 `json:"ended_epochs,omitempty"`
	// Whether every key is in the shards that the routing selects.
	Routed bool `json:"routed,omitempty"`
	// Next offset of each shard when the stream stopped being routed.
	RoutedTails []uint64 `json:"routed_tails,omitempty"`
	// How publishers have placed keys since then.
	Placements []wire.KeyPlacement `json:"placements,omitempty"`
	// Size limit of each shard in bytes, if it is above the equal share.
	ShardMaxBytes int64 `json:"shard_max_bytes,omitempty"`
}

// StandbyRequest is a request to create a standby stream.
type StandbyRequest struct {
	// Settings of the source. The owner is ignored. A standalone broker stores a Quorum stream as Durable.
	Spec StreamSpec `json:"spec"`
	// Incarnation of the source.
	Source string `json:"source"`
	// Whether the source was restored from a backup.
	Restored bool `json:"restored,omitempty"`
	// Origin of the source, if it has one.
	Origin string `json:"origin,omitempty"`
	// Turn of the source.
	Turn uint64 `json:"turn,omitempty"`
	// Offset at which each shard's copy begins. Ignored for Memory streams.
	FirstOffsets []uint64 `json:"first_offsets,omitempty"`
	// Shard history of the source.
	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	// Routing state and shard limit of the source.
	Layout SourceLayout `json:"layout,omitzero"`
	// Version of the source's settings.
	SourceVersion uint64 `json:"source_version,omitempty"`
	// Whether to mark the standby as incomplete. The caller removes the mark once the standby has caught up.
	Incomplete bool `json:"incomplete,omitempty"`
	// Whether to copy the source even if a stream that replaced it in a failover was deleted.
	Resync bool `json:"resync,omitempty"`
	// Creation time of the source. A source that is older than such a deletion is rejected, unless resync is set or
	// its turn has reached that of the deleted stream.
	SourceCreatedAt time.Time `json:"source_created_at,omitzero"`
}

// StandbyUpdate is a request to copy a source's settings to its standby, or to stop the standby.
type StandbyUpdate struct {
	// Incarnation of the standby.
	Incarnation string `json:"incarnation"`
	// Mirror epoch of the standby.
	Epoch uint64 `json:"epoch"`
	// Settings of the source. The standby retains its name, owner, durability and database.
	Spec *StreamSpec `json:"spec,omitempty"`
	// Shard history of the source.
	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	// One offset for each shard of the source. The copy of an added shard begins there.
	FirstOffsets []uint64 `json:"first_offsets,omitempty"`
	// Routing state and shard limit of the source.
	Layout SourceLayout `json:"layout,omitzero"`
	// Version of the source's settings. Settings older than the standby's are ignored.
	SourceVersion uint64 `json:"source_version,omitempty"`
	// Why copying must stop. The first reason is retained, and settings in the same request are ignored.
	Stopped string `json:"stopped,omitempty"`
	// New reason for the role, instead of any other change. A standby accepts incomplete, source_deleted and an empty
	// string. A stream in a drill accepts failover.
	RoleReason *string `json:"role_reason,omitempty"`
	// Whether to give up the planned switch for which the source was demoted, instead of any other change.
	AbortSwitch bool `json:"abort_switch,omitempty"`
}

// DemoteRequest is a request to turn a writable stream into a standby.
type DemoteRequest struct {
	// Incarnation of the stream.
	Incarnation string `json:"incarnation"`
	// Mirror epoch of the stream.
	Epoch uint64 `json:"epoch"`
	// Incarnation of the only standby that may be promoted in its place.
	Successor string `json:"successor"`
	// Whether to proceed although a shard is unavailable. It is fenced when it returns. The response has no offsets.
	Force bool `json:"force,omitempty"`
}

// Demoted is a stream whose shards all reject writes.
type Demoted struct {
	// The stream with its final settings.
	Stream Stream `json:"stream"`
	// Final next offset of each shard. Durable and Quorum streams only.
	NextOffsets []uint64 `json:"next_offsets,omitempty"`
}

// PromoteRequest is a request to make a standby writable, or to complete an interrupted promotion.
type PromoteRequest struct {
	// Incarnation of the standby.
	Incarnation string `json:"incarnation"`
	// Mirror epoch of the standby.
	Epoch uint64 `json:"epoch"`
	// Next offsets of the demoted source, which the standby's must equal unless the promotion is forced.
	NextOffsets []uint64 `json:"next_offsets,omitempty"`
	// Whether to promote without the source. The shards then skip the offsets that the source may have assigned.
	Force bool `json:"force,omitempty"`
	// Highest offset that the source is known to have reached.
	HighestOffset uint64 `json:"highest_offset,omitempty"`
	// Purpose of a forced promotion: failover or drill. It requires format version 9.
	RoleReason string `json:"role_reason,omitempty"`
	// Whether to make a demoted stream writable as it is. The caller must have aborted the switch in its successor.
	AbortSwitch bool `json:"abort_switch,omitempty"`
}

// NewStandbyRequest returns the request that creates a standby of source. It fails with a retryable error if the oldest
// offset of a shard is unknown.
func NewStandbyRequest(source Stream) (StandbyRequest, error) {
	first, err := source.oldestOffsets(0)
	return StandbyRequest{
		Spec: source.Spec, Source: source.Incarnation, Restored: source.Restore.Source != "", Origin: source.Mirror.Origin, Turn: source.Mirror.Turn,
		FirstOffsets: first, ShardHistory: source.ShardHistory, Layout: source.layout(), SourceVersion: source.Version,
	}, err
}

// NewStandbyUpdate returns the request that gives standby the settings of source, and whether it would change anything.
// It fails with a retryable error if the oldest offset of an added shard is unknown.
func NewStandbyUpdate(standby, source Stream) (_ StandbyUpdate, needed bool, _ error) {
	first, err := source.oldestOffsets(standby.Spec.Shards)
	// The version of a source stays 0 until its format version is finalized.
	needed = standby.Mirror.Demoted || source.Version > standby.Version || standby.Version == 0 && !standby.HasSettingsOf(source)
	return StandbyUpdate{
		Incarnation: standby.Incarnation, Epoch: standby.Mirror.Epoch, Spec: &source.Spec,
		FirstOffsets: first, ShardHistory: source.ShardHistory, Layout: source.layout(), SourceVersion: source.Version,
	}, needed, err
}

// HasSettingsOf reports whether a standby has all the settings that it adopts from source.
func (s Stream) HasSettingsOf(source Stream) bool {
	have, want := s.Spec, source.Spec
	if have.Durability != want.Durability {
		have.Fsync = want.Fsync
	}
	have.Name, have.Owner, have.Durability, have.Database = want.Name, want.Owner, want.Durability, want.Database
	return have == want
}

func (s Stream) layout() SourceLayout {
	return SourceLayout{EndedEpochs: s.EndedEpochs, Routed: s.Routed, RoutedTails: s.RoutedTails, Placements: s.Placements, ShardMaxBytes: s.ShardMaxBytes}
}

// oldestOffsets returns the offset at which a copy of each shard can begin. Shards below from may be unavailable.
func (s Stream) oldestOffsets(from uint32) (offsets []uint64, _ error) {
	switch s.Spec.Durability {
	case string(catalog.Memory):
		return nil, nil
	case string(catalog.Postgres):
		return []uint64{s.FirstOffset}, nil
	}
	for _, k := range s.Shards {
		if k.Error == "" && k.Group != 0 && k.Leader == "" {
			k.Error = "its Raft group has no leader"
		}
		if k.Shard >= from && (k.Error != "" || k.Reason != "") && k.NextOffset == 0 {
			return nil, &Error{Code: CodeShardUnavailable, Retry: RetryAfter, Message: fmt.Sprintf("shard %d of stream %s is unavailable: %s", k.Shard, s.Spec.Name, k.Error)}
		}
		offsets = append(offsets, min(k.OldestOffset, k.NextOffset))
	}
	return offsets, nil
}

const standbysPath = "/v1/standbys"

func standbyPath(name Name) string {
	return standbysPath + strings.TrimPrefix(streamPath(name), "/v1/streams")
}

// CreateStandby creates a stream that can be read, but only accepts imports. It is idempotent for the same req.Source.
func (c *Client) CreateStandby(ctx context.Context, req StandbyRequest) (Stream, error) {
	var st Stream
	_, err := c.do(ctx, http.MethodPost, standbysPath, nil, req, &st)
	if req.Layout.dropPlacements(err) || req.dropReasons(err) {
		return c.CreateStandby(ctx, req)
	}
	return st, err
}

// UpdateStandby copies a source's settings to its standby, or stops the standby. It is idempotent.
func (c *Client) UpdateStandby(ctx context.Context, name Name, req StandbyUpdate) (Stream, error) {
	var st Stream
	_, err := c.do(ctx, http.MethodPatch, standbyPath(name), nil, req, &st)
	if req.Layout.dropPlacements(err) {
		return c.UpdateStandby(ctx, name, req)
	}
	return st, err
}

// dropPlacements removes the placements if err shows that the broker's release lacks them, and reports whether it did.
// Such a release names the unknown field only in the text of its JSON decoder's error.
func (l *SourceLayout) dropPlacements(err error) bool {
	rejected := err != nil && l.Placements != nil && oldbroker.RejectsField(err.Error(), "placements")
	if rejected {
		l.Placements = nil
	}
	return rejected
}

// dropReasons is like dropPlacements, for the fields that concern the reasons of roles.
func (r *StandbyRequest) dropReasons(err error) bool {
	rejected := err != nil && (r.Incomplete || r.Resync || !r.SourceCreatedAt.IsZero()) &&
		slices.ContainsFunc([]string{"incomplete", "resync", "source_created_at"}, func(field string) bool { return oldbroker.RejectsField(err.Error(), field) })
	if rejected {
		r.Incomplete, r.Resync, r.SourceCreatedAt = false, false, time.Time{}
	}
	return rejected
}

// DemoteStream turns a stream into a standby, and returns once every shard rejects writes. It can be repeated until
// the stream follows its successor.
func (c *Client) DemoteStream(ctx context.Context, name Name, req DemoteRequest) (Demoted, error) {
	var d Demoted
	_, err := c.do(ctx, http.MethodPost, standbyPath(name)+"/demote", nil, req, &d)
	return d, err
}

// PromoteStream makes a standby writable. Unless req.Force is set, the caller must have demoted the source. It is idempotent.
func (c *Client) PromoteStream(ctx context.Context, name Name, req PromoteRequest) (Stream, error) {
	var st Stream
	_, err := c.do(ctx, http.MethodPost, standbyPath(name)+"/promote", nil, req, &st)
	return st, err
}
