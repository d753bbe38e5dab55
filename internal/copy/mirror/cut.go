package mirror

import (
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/mirrorstatus"
)

// A cut is the end of the source's streams at some time after group positions were read. An application stores a result
// before it records its progress, so the cut includes the results of all records before those positions.
type cut []streamEnd

// streamEnd is the next offset of each shard of a source stream, or 0 for a shard without records.
type streamEnd struct {
	src     *admin.Stream
	offsets []uint64
}

// holdsResults reports whether group positions must wait for the stream's records.
func (p pair) holdsResults() bool {
	switch {
	case logShards(p.src) == 0:
		return false
	case p.dst == nil:
		return decide(p).copies
	}
	// After a forced promotion, the source keeps results that the target will never receive.
	return p.dst.Mirror.Standby || isDrill(p.dst) || p.needsFence() || wasFencedBy(p.src, p.dst)
}

// newCut returns a cut of the named streams, whose offsets the caller fills in. It returns false if no cut can be reached.
func (c catalogs) newCut(names []admin.Name) (ends cut, ok bool) {
	for _, name := range names {
		p := c.pair(name)
		if !p.holdsResults() {
			continue
		}
		if !p.canReachCut() || unavailableShard(p.src, "source") != "" {
			return nil, false
		}
		ends = append(ends, streamEnd{p.src, make([]uint64, logShards(p.src))})
	}
	return ends, true
}

// canReachCut reports whether the target's offsets can be compared with the source's, now or once the standby exists.
func (p pair) canReachCut() bool {
	return p.holdsResults() && !p.hasSeparateLogs() && decide(p).state != mirrorstatus.Stopped && (p.dst == nil || !p.dst.Mirror.Promoting)
}

// missing returns the number of offsets below a cut that the standbys are not known to have. It returns false if a
// stream was stopped, promoted or deleted, so that the results in the cut may never arrive.
func (c catalogs) missing(ends cut) (offsets uint64, ok bool) {
	for _, end := range ends {
		p := c.pair(end.src.Spec.Name)
		if !p.canReachCut() || p.src.Incarnation != end.src.Incarnation {
			return 0, false
		}
		for i, want := range end.offsets {
			have, known := shardOf(p.dst, i)
			if !known {
				have.NextOffset = 0
			}
			offsets += want - min(want, have.NextOffset)
		}
	}
	return offsets, true
}

// blocksPositions reports whether a stream with the given status keeps the standbys from reaching a cut soon.
func (p pair) blocksPositions(s *mirrorstatus.Stream) bool {
	if !p.holdsResults() {
		return false
	}
	slow := s.State != mirrorstatus.Copying || s.LagSeconds > idleInterval.Seconds()
	return !p.canReachCut() || p.unavailableShard() != "" || slow && s.LagRecords > 0
}

// blocker returns the status of a stream that holds group positions back, or nil. streams has the order of names.
func (c catalogs) blocker(names []admin.Name, streams []mirrorstatus.Stream) (found *mirrorstatus.Stream) {
	for i, name := range names {
		switch s := &streams[i]; {
		case !c.pair(name).blocksPositions(s):
		case s.State == mirrorstatus.Stopped:
			return s
		case found == nil:
			found = s
		}
	}
	return found
}

// noteBlocker names the blocker, if there is one, in the status of the other streams that are being copied.
func (c catalogs) noteBlocker(names []admin.Name, streams []mirrorstatus.Stream, blocker *mirrorstatus.Stream) {
	if blocker == nil {
		return
	}
	condition := string(blocker.State)
	switch {
	case blocker.State == mirrorstatus.Copying:
		condition = "behind"
	case blocker.RoleReason == admin.RoleDrill:
		condition = "in a drill"
	case blocker.State == mirrorstatus.Writable:
		condition = "promoted by force"
	}
	for i, name := range names {
		if s := &streams[i]; s != blocker && s.State == mirrorstatus.Copying && c.pair(name).holdsResults() {
			s.PositionsHeldBy = blocker.Name
			s.Reason = fmt.Sprintf("group positions are held back by %s, which is %s", blocker.Name, condition)
		}
	}
}

// unnamedBlocker returns a stream that is not selected, and that holds positions back if a mirror selects it.
func (c catalogs) unnamedBlocker(selected []admin.Name) (admin.Name, bool) {
	if len(selected) == 0 { // all streams are selected
		return admin.Name{}, false
	}
	for _, name := range c.names(nil) {
		if p := c.pair(name); p.holdsResults() && !p.canReachCut() && !slices.Contains(selected, name) {
			return name, true
		}
	}
	return admin.Name{}, false
}
