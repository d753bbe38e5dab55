package catalog

import (
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/internal/rules/mirrorrole"
)

// ErrSuperseded rejects a standby that would bring back a stream that was deleted after a failover.
var ErrSuperseded = errors.New("the stream replaced this source in a failover, and was then deleted")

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

// superseded returns the incarnation of the source that the stream has replaced in a failover, or "".
func (m Mirror) superseded() string {
	if m.Standby || m.Reason != mirrorrole.Failover {
		return ""
	}
	return m.Peer
}

func usesRoleReason(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Mirror.Reason != "" }) ||
			slices.ContainsFunc(c.Graves, func(g tombstone) bool { return g.superseded != "" })
	case CreateStream:
		return c.Standby != nil && (c.Standby.Incomplete || c.Standby.Resync)
	case UpdateStream:
		s := c.Change.Mirror
		return s != nil && (s.RoleReason != "" || s.Action == SetRoleReason || s.Action == AbortSwitch)
	}
	return false
}
