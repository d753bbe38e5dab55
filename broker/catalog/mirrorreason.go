package catalog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/internal/rules/mirrorrole"
)

// ErrSuperseded rejects a standby that would bring back a stream that was deleted after a failover.
var ErrSuperseded = errors.New("the stream was deleted after a failover, and this source is older than the deletion")

// setReason changes the reason within a role. A failover never becomes a drill, because its source may be read-only.
func (m *Mirror) setReason(reason string) error {
	var allowed bool
	switch {
	case reason == m.Reason:
		allowed = true
	case m.Promoting || m.Demoted:
	case m.Standby:
		allowed = reason == "" || reason == mirrorrole.Incomplete || reason == mirrorrole.SourceDeleted
	default:
		allowed = m.Reason == mirrorrole.Drill && reason == mirrorrole.Failover
	}
	if !allowed {
		return fmt.Errorf("%w: the reason of its role cannot change from %q to %.40q", ErrConflict, m.Reason, reason)
	}
	m.Reason = reason
	return nil
}

// abortSwitch counts a promotion and a demotion without ever accepting writes. The new epoch rejects a promotion that is
// in flight, and the new turn rejects later ones. The source reaches the same turn when it becomes writable again.
func (m *Mirror) abortSwitch() {
	m.Epoch, m.Turn, m.Reason = m.Epoch+1, m.Turn+2, mirrorrole.SwitchAborted
}

// superseded identifies the other cluster's streams that are obsolete once the result of a failover is deleted.
type superseded struct {
	// Source is the incarnation that the failover replaced.
	Source string `json:"source"`
	// Deleted is the time of the deletion. The lost cluster may have recreated the source before the failover.
	Deleted time.Time `json:"deleted"`
	// Turn is the turn of the deleted stream. A source that has reached it may be in production, so it is copied.
	Turn uint64 `json:"turn"`
}

func (m Mirror) supersededAt(deleted time.Time) superseded {
	if m.Standby || m.Reason != mirrorrole.Failover {
		return superseded{}
	}
	return superseded{Source: m.Peer, Deleted: deleted.UTC(), Turn: m.Turn}
}

func (s superseded) rejects(n *NewStandby) bool {
	older := !n.SourceCreated.IsZero() && n.SourceCreated.Before(s.Deleted)
	return s.Source != "" && !n.Resync && n.Turn < s.Turn && (n.Peer == s.Source || older)
}

func usesRoleReason(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Mirror.Reason != "" }) ||
			slices.ContainsFunc(c.Graves, func(g tombstone) bool { return g.superseded.Source != "" })
	case CreateStream:
		return c.Standby != nil && (c.Standby.Incomplete || c.Standby.Resync || !c.Standby.SourceCreated.IsZero())
	case UpdateStream:
		s := c.Change.Mirror
		return s != nil && (s.RoleReason != "" || s.Action == SetRoleReason || s.Action == AbortSwitch)
	}
	return false
}
