package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
)

// Partial is the reason that a backup's copy of a stream may lack acknowledged records. It is empty for a complete copy.
type Partial string

// These values are stored in the notes.
const (
	partialIncomplete Partial = "incomplete"
	partialDrill      Partial = "drill"
)

func partialOf(m *admin.Mirror) Partial {
	switch m.Reason {
	case admin.RoleIncomplete:
		return partialIncomplete
	case admin.RoleDrill:
		return partialDrill
	}
	return ""
}

// mayLackPredecessor reports whether a stream can be the result of a resync that has not copied the records of the
// replaced incarnation. A forced promotion erases the mark of an incomplete standby, so it always counts.
func mayLackPredecessor(st *admin.Stream) bool {
	return hasLog(&st.Spec) && (partialOf(&st.Mirror) != "" || st.Mirror.Forced)
}

func (p Partial) explain() string {
	if p == partialDrill {
		return "a standby that was promoted for a drill, which can have test records and lack those of its source"
	}
	return "an incomplete standby, which has not caught up with its source"
}

// markPartial marks the standbys that are partial copies, and warns about them. It lists the streams again, because a
// drill can begin during the last passes.
func (c *backupRun) markPartial(ctx context.Context) error {
	if slices.ContainsFunc(c.streams, func(s *streamCopy) bool { return s.standby }) {
		streams, err := retry(ctx, c.broker.Entries)
		if err != nil {
			return err
		}
		now := make(map[string]Partial, len(streams))
		for i := range streams {
			now[streams[i].Incarnation] = partialOf(&streams[i].Mirror)
		}
		for _, s := range c.streams {
			s.notes.Partial = cmp.Or(now[s.Incarnation], s.notes.Partial)
		}
	}
	for _, s := range c.streams {
		if s.notes.Partial != "" && !s.deleted.Load() {
			adminretry.Noticef(ctx, "warning: stream %s is %s; the backup marks it as a partial copy", s.Spec.Name, s.notes.Partial.explain())
		}
	}
	return nil
}

// partial returns the mark of a stream incarnation.
func (m *manifest) partial(incarnation string) Partial {
	if m.notes == nil {
		return ""
	}
	return m.notes.Streams[incarnation].Partial
}

// restoreWarning returns the warning for a restore of such a copy from a backup.
func (p Partial) restoreWarning(backup string) string {
	return fmt.Sprintf("backup %s has a partial copy, taken from %s; to restore a complete copy, use --as, or delete the stream before anything is published to it, and select a backup from 'felix backup list' with --backup",
		backup, p.explain())
}

// completeCopies makes a prune retain a stream's newest complete copy while all its newer copies are partial. It
// identifies streams by name, because a resync replaces the incarnation. Backups must be passed to it newest first.
type completeCopies struct {
	// found has the streams in the retained backups, and whether one of those has a complete copy.
	found   map[string]bool
	deleted map[string]bool // incarnations
	seen    bool            // whether a newer backup was passed
}

// neededFrom returns the streams whose newest complete copy is in b, and that newer backups have only partially.
func (c *completeCopies) neededFrom(b *backupUsage) (names []string) {
	for incarnation, name := range b.intactStreams {
		if complete, retained := c.found[name]; retained && !complete && b.partial(incarnation) == "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *completeCopies) add(b *backupUsage, retained bool) {
	for incarnation, name := range b.streams {
		switch _, intact := b.intactStreams[incarnation]; {
		case !retained:
		case b.partial(incarnation) == "":
			if intact {
				c.found[name] = true
			}
		case !c.found[name] && !c.deleted[incarnation]:
			c.found[name] = false
		}
	}
	// A resync during the newest backup looks like a deletion, until a later backup has the new standby.
	if b.notes != nil && c.seen {
		for _, incarnation := range b.notes.Deleted {
			c.deleted[incarnation] = true
		}
	}
	c.seen = true
}
