package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/mirrorrole"
)

const (
	// MaxStopReasonBytes limits Mirror.Stopped.
	MaxStopReasonBytes = 1024
	maxOriginBytes     = 64
	// lostChanges is added to a counter whose latest values may have been lost, so that it passes them.
	lostChanges = 1 << 12
)

// ErrStandby rejects a change to the settings of a standby stream.
var ErrStandby = errors.New("the stream is a standby and has the settings of its source; change the source, or promote the stream")

// Mirror is a stream's role in mirroring between clusters. admin.Mirror describes the fields. Any other value than zero
// requires format version 8.
type Mirror struct {
	Standby   bool   `json:"standby,omitempty"`
	Epoch     uint64 `json:"epoch,omitempty"`
	Origin    string `json:"origin,omitempty"`
	Peer      string `json:"peer,omitempty"`
	Turn      uint64 `json:"turn,omitempty"`
	Demoted   bool   `json:"demoted,omitempty"`
	Promoting bool   `json:"promoting,omitempty"`
	Forced    bool   `json:"forced,omitempty"`
	Stopped   string `json:"stopped,omitempty"`
	Reason    string `json:"reason,omitempty"` // added in format version 9
}

func (m *Mirror) epochConflict(want uint64) error {
	return fmt.Errorf("%w: its role has changed, and its mirror epoch is %d instead of %d", ErrConflict, m.Epoch, want)
}

// SourceState is what a standby copies from its source's entry, apart from the settings.
type SourceState struct {
	Version uint64 `json:"version,omitempty"`
	// FirstOffsets has an element for each shard. Only those of new shards are used.
	FirstOffsets []uint64          `json:"first_offsets,omitempty"`
	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	EndedEpochs  uint32            `json:"ended_epochs,omitempty"`
	Routed       bool              `json:"routed,omitempty"`
	RoutedTails  []uint64          `json:"routed_tails,omitempty"`
	// Placements requires command version 9.
	Placements []wire.KeyPlacement `json:"placements,omitempty"`
}

// NewStandby makes CreateStream create a standby.
type NewStandby struct {
	Peer   string      `json:"peer"`
	Origin string      `json:"origin"`
	Turn   uint64      `json:"turn,omitempty"`
	Source SourceState `json:"source,omitzero"`
	// Incomplete marks the standby until it has caught up. It requires command version 9.
	Incomplete bool `json:"incomplete,omitempty"`
	// Resync permits a source whose successor was deleted after a failover. It requires command version 9.
	Resync bool `json:"resync,omitempty"`
	// SourceCreated is the creation time of the source, if it is known. It requires command version 9.
	SourceCreated time.Time `json:"source_created,omitzero"`
}

// MirrorAction is the effect of a MirrorStep.
type MirrorAction string

const (
	// FollowSource adopts the step's Spec and Source, unless the standby has a later version.
	FollowSource MirrorAction = "follow"
	// StopStandby stores the step's Reason, unless the standby has stopped already.
	StopStandby MirrorAction = "stop"
	// Demote makes a writable stream the standby of the step's Successor. With Force, it acknowledges no retry.
	Demote MirrorAction = "demote"
	// BeginPromotion ends imports. It stores the step's Force.
	BeginPromotion MirrorAction = "begin_promotion"
	// FinishPromotion makes the stream writable. Shards that are added later begin at or above the step's Resume.
	FinishPromotion MirrorAction = "finish_promotion"
	// RecoverDemotion makes a stream a stopped standby, after a forced recovery has lost a demotion that a shard retains.
	RecoverDemotion MirrorAction = "recover_demotion"
	// SetRoleReason stores the step's RoleReason, and leaves the role as it is. It requires command version 9.
	SetRoleReason MirrorAction = "set_reason"
	// AbortSwitch makes a standby pass the turn that its demoted source has offered. It requires command version 9.
	AbortSwitch MirrorAction = "abort_switch"
)

// MirrorStep changes a stream's role, or the settings of a standby. It fails with ErrConflict unless Epoch is current or
// the step repeats the last change of the role.
type MirrorStep struct {
	Action    MirrorAction `json:"action"`
	Epoch     uint64       `json:"epoch,omitempty"`
	Spec      *StreamSpec  `json:"spec,omitempty"`
	Source    SourceState  `json:"source,omitzero"`
	Reason    string       `json:"reason,omitempty"`
	Successor string       `json:"successor,omitempty"`
	Force     bool         `json:"force,omitempty"`
	// Shards is the number of shards that were checked for a planned promotion.
	Shards uint32 `json:"shards,omitempty"`
	Resume uint64 `json:"resume,omitempty"`
	// RoleReason becomes Mirror.Reason in a Demote, BeginPromotion or SetRoleReason. It requires command version 9.
	RoleReason string `json:"role_reason,omitempty"`
}

// HasLog reports whether brokers store the stream's records on their disks.
func (s StreamSpec) HasLog() bool { return s.Durability == Durable || s.Durability == Quorum }

var errMirroredCache = errors.New("a cache cannot be mirrored")

// standbyEntry returns a copy of a new stream's entry as a standby. g is the tombstone of the stream's name.
func (n *NewStandby) standbyEntry(e Entry, g tombstone) (*Entry, error) {
	switch {
	case e.Spec.Name.IsCache():
		return nil, errMirroredCache
	case !incarnationPattern.MatchString(n.Peer):
		return nil, fmt.Errorf("source %.40q: must be an incarnation of 32 hexadecimal digits", n.Peer)
	case len(n.Origin) > maxOriginBytes || n.Origin == "":
		return nil, fmt.Errorf("the origin must have 1 to %d bytes", maxOriginBytes)
	}
	e.Mirror, e.Version = Mirror{Standby: true, Epoch: 1, Peer: n.Peer, Turn: n.Turn}, n.Source.Version
	if !e.Spec.HasLog() { // the offsets are unrelated to the source's
		return &e, nil
	}
	if n.Incomplete {
		e.Mirror.Reason = mirrorrole.Incomplete
	}
	e.Mirror.Origin, e.FirstOffsets, e.floors, e.floor = n.Origin, nil, nil, g.highestFloor()
	e.Epochs.Routed = true
	err := n.Source.copyTo(&e, e.Spec.Shards)
	return e.withShards(e.Spec.Shards), err
}

// copyTo prepares the entry of a standby with a log for the source's shard count.
func (s *SourceState) copyTo(e *Entry, shards uint32) error {
	if have := len(e.FirstOffsets); have < int(shards) {
		if len(s.FirstOffsets) != int(shards) || slices.Max(s.FirstOffsets) > math.MaxInt64 {
			return fmt.Errorf("each of the %d shards needs a first offset below 2^63", shards)
		}
		// Retain the replaced floors for the stream's tombstone.
		e.floor = (&tombstone{floors: e.floors[min(have, len(e.floors)):], floor: e.floor}).highestFloor()
		e.floors = slices.Concat(e.FirstOffsets, s.FirstOffsets[have:])
	}
	switch {
	case !s.ShardHistory.Valid(shards):
		return errShardHistory
	case len(s.RoutedTails) > int(shards) || s.EndedEpochs > math.MaxInt32 || !validPlacements(s.Placements, shards):
		return errors.New("the layout of the source is out of range")
	}
	e.ShardHistory, e.Epochs.Ended = s.ShardHistory, max(e.Epochs.Ended, s.EndedEpochs)
	if !s.Routed {
		if e.Epochs = e.Epochs.clearRouted(unroutedBySource); len(s.RoutedTails) > 0 {
			e.Epochs.RoutedTails = new(s.RoutedTails)
		}
		if len(s.Placements) > 0 {
			e.Epochs.Placements = new(s.Placements)
		}
	}
	return nil
}

// apply performs the step. The places parameter assigns the shards that it adds.
func (s *MirrorStep) apply(t *transition, existing *Entry, places []ShardPlace) (err error) {
	e := *existing
	switch m := &e.Mirror; {
	case s.isRepeated(*m):
	case s.Epoch != m.Epoch:
		err = m.epochConflict(s.Epoch)
	case s.Action == Demote:
		err = s.demote(&e)
	case s.Action == RecoverDemotion:
		e.recoverDemotion()
	case s.Action == SetRoleReason:
		err = m.setReason(s.RoleReason)
	case !m.Standby:
		err = fmt.Errorf("%w: it is not a standby", ErrConflict)
	case m.Promoting && s.Action == FinishPromotion:
		s.finishPromotion(&e)
	case m.Promoting:
		err = fmt.Errorf("%w: it is being promoted", ErrConflict)
	case s.Action == StopStandby && len(s.Reason) <= MaxStopReasonBytes:
		m.Stopped = cmp.Or(m.Stopped, s.Reason)
	case s.Action == AbortSwitch:
		m.abortSwitch()
	case m.Stopped != "" && !s.Force:
		err = fmt.Errorf("%w: its mirror has stopped: %s", ErrConflict, m.Stopped)
	case s.Action == BeginPromotion && !s.Force && s.Shards != e.Spec.Shards:
		err = fmt.Errorf("%w: it has %d shards", ErrConflict, e.Spec.Shards)
	case s.Action == BeginPromotion:
		m.Epoch, m.Promoting, m.Forced, m.Demoted, m.Reason = m.Epoch+1, true, s.Force, false, s.RoleReason
	case s.Action == FollowSource && s.Spec != nil:
		err = s.follow(t, &e, places)
	default:
		return &InvalidError{Name: e.Spec.Name, Err: fmt.Errorf("invalid mirror step %.40q", s.Action)}
	}
	if err != nil {
		return fmt.Errorf("catalog: update %s: %w", e.Spec.Name.Describe(), err)
	}
	if !reflect.DeepEqual(&e, existing) {
		existing = &e
		t.setEntry(existing)
	}
	t.setResultEntry(existing)
	return nil
}

// isRepeated reports whether the step has resulted in m. Its sender may have seen the role before or after the step.
func (s *MirrorStep) isRepeated(m Mirror) bool {
	recent := s.Epoch == m.Epoch || s.Epoch+1 == m.Epoch
	switch s.Action {
	case Demote:
		return recent && m.Demoted && m.Peer == s.Successor
	case BeginPromotion:
		return recent && m.Promoting || (s.Epoch+1 == m.Epoch || s.Epoch+2 == m.Epoch) && m.Peer != "" && !m.Standby
	case RecoverDemotion:
		return m.Standby
	case FinishPromotion:
		return s.Epoch+1 == m.Epoch && m.Peer != "" && !m.Standby
	default:
		return false
	}
}

func (s *MirrorStep) demote(e *Entry) error {
	m := e.Mirror
	switch {
	case e.Spec.Name.IsCache():
		return &InvalidError{Name: e.Spec.Name, Err: errMirroredCache}
	case !incarnationPattern.MatchString(s.Successor) || s.Successor == e.Incarnation:
		return &InvalidError{Name: e.Spec.Name, Err: fmt.Errorf("successor %.40q: must be the incarnation of another stream", s.Successor)}
	case m.Standby:
		return fmt.Errorf("%w: it is already a standby of incarnation %s", ErrConflict, m.Peer)
	case e.Restore.Pending:
		return fmt.Errorf("%w: its restore is incomplete", ErrConflict)
	case e.Epochs.Adding != nil:
		return fmt.Errorf("%w: shards are being added", ErrStale)
	}
	e.Mirror = Mirror{Standby: true, Demoted: true, Epoch: m.Epoch + 1, Origin: m.Origin, Peer: s.Successor, Turn: m.Turn + 1, Reason: s.RoleReason}
	if !s.Force { // otherwise the successor may lack a stored batch, so its retry must fail
		e.DemotedShards = e.Spec.Shards
	}
	return nil
}

func (e *Entry) recoverDemotion() {
	m := e.Mirror
	e.Mirror = Mirror{
		Standby: true, Epoch: m.Epoch + lostChanges, Origin: m.Origin, Turn: m.Turn + 1,
		Peer:    cmp.Or(m.Peer, e.Incarnation), // the successor is unknown
		Stopped: "a forced recovery lost the demotion; resync if the other cluster's stream is writable, and otherwise promote by force",
	}
	e.DemotedShards = e.Spec.Shards
	if e.Epochs.Adding != nil {
		e.Epochs = e.Epochs.ended()
	}
}

func (s *MirrorStep) finishPromotion(e *Entry) {
	m := e.Mirror
	e.Mirror = Mirror{Epoch: m.Epoch + 1, Origin: m.Origin, Peer: m.Peer, Turn: m.Turn + 1, Forced: m.Forced, Reason: m.Reason}
	if s.Resume > 0 && e.Spec.HasLog() {
		e.floors, e.floor = e.FirstOffsets, max(s.Resume, (&tombstone{floors: e.floors, floor: e.floor}).highestFloor())
	}
	if e.DemotedShards = 0; !m.Forced {
		return
	}
	if e.Version += lostChanges; e.Spec.HasLog() {
		// A subscriber that saw a seal in the source waits for a later epoch.
		e.Epochs = e.Epochs.clearRouted(unroutedByPromotion)
		e.Epochs.Ended += lostChanges
	}
}

func (s *MirrorStep) follow(t *transition, e *Entry, places []ShardPlace) error {
	have, want := e.Spec, s.Spec.Normalized()
	want.Name, want.Durability, want.Database = have.Name, have.Durability, have.Database
	if want.Durability == Quorum { // the source can be a standalone broker
		want.Fsync = Fsync{}
	}
	e.Mirror.Demoted = false
	switch {
	case s.Source.Version < e.Version, s.Source.Version == e.Version && want.Shards < have.Shards:
		return nil
	case want.Shards < have.Shards || want.Routing != have.Routing:
		return fmt.Errorf("%w: its source has fewer shards or another routing", ErrConflict)
	}
	if err := want.Validate(); err != nil {
		return err
	}
	if want.HasLog() {
		if err := s.Source.copyTo(e, want.Shards); err != nil {
			return &InvalidError{Name: have.Name, Err: err}
		}
	}
	if want.Shards > have.Shards {
		added, err := t.assignShards(&want, places, want.Shards-have.Shards)
		if err != nil {
			return err
		}
		*e = *e.withShards(want.Shards)
		e.Places = slices.Concat(e.Places, added)
		t.reserveBlocks(e, int(have.Shards))
		if !want.HasLog() {
			e.Epochs = e.Epochs.ended().clearRouted(unroutedByAddition)
		}
	}
	e.wasCompacted = !want.Compaction.Enabled && e.EverCompacted()
	e.Spec, e.Version = want, s.Source.Version
	return nil
}

// versionAfter returns the stream's Version after n changes.
func (t *transition) versionAfter(e *Entry, n uint64) uint64 {
	if e.Mirror.Standby || e.Spec.Name.IsCache() || t.old.finalized < int(capability.Standby.Version()) {
		return e.Version
	}
	return e.Version + n
}

// recovered returns the role after a forced recovery, which can lose records and changes of the role.
func (m Mirror) recovered() Mirror {
	if !m.Standby {
		return m
	}
	m.Epoch, m.Forced = m.Epoch+lostChanges, m.Forced || m.Promoting
	// A planned promotion of the successor would reuse the offsets of lost records, so the demotion cannot be repeated.
	m.Demoted = false
	return m
}

func usesMirror(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Mirror != Mirror{} || e.Version != 0 })
	case CreateStream:
		return c.Standby != nil
	case UpdateStream:
		return c.Change.Mirror != nil
	}
	return false
}
