package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
)

// ErrExists reports a stream that a restore would have to overwrite.
var ErrExists = errors.New("a restore never overwrites a stream")

// RestoreOptions configures a restore.
type RestoreOptions struct {
	// Backup is the id to restore. It defaults to the newest backup that contains all of Streams. If Until is set, the
	// default is to combine the backups before and after that time.
	Backup string
	// Streams defaults to all streams in the backup.
	Streams []admin.Name
	// As is a new name for the stream. It requires exactly one element in Streams.
	As admin.Name
	// Until, if set, restores each shard only up to its first record with a later timestamp.
	Until time.Time
	// SkipExisting skips a stream whose name is taken instead of returning ErrExists.
	SkipExisting bool
	// NoOwner restores the streams without their references to owning FelixStreams.
	NoOwner bool
	// NoRetention removes the retention limits, so that old records do not expire after the restore.
	NoRetention bool
	// NoRevocations restores the streams without the revocation lists.
	NoRevocations bool
}

// restoreSource is the data from which one stream is restored.
type restoreSource struct {
	streamBackup
	streamNotes

	backup     string    // id of the backup that contains the data
	backupTime time.Time // start time of that backup
	cutTime    time.Time // its notes.CutTo
	baseBackup string    // id of the earlier backup that a point-in-time restore merged in, or ""
	undoesTrim bool      // whether that merge returns trimmed records
	warnings   []string

	revocations []admin.Revocation // all entries of that backup
	signOuts    []admin.SignOut
}

func (s *restoreSource) warnf(format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf(format, args...))
}

// isLaterThan reports whether the backup can have progress from after a restore time, which is zero if there is none.
func (s *restoreSource) isLaterThan(until time.Time) bool {
	return !until.IsZero() && (!s.backupTime.Before(until.Truncate(time.Millisecond)) || s.cutTime.After(until))
}

// settle marks all records for restoring if the backup is known to have ended by the restore time.
func (s *restoreSource) settle(until time.Time) {
	if s.cutTime.IsZero() || s.isLaterThan(until) {
		return
	}
	for i := range s.Shards {
		s.Shards[i].settled = s.Shards[i].Next
	}
}

// selection contains the streams to restore, and the id and start time of the first backup that was read.
type selection struct {
	id      string
	created time.Time
	streams []*restoreSource
}

// readSources returns a backup's streams with the given names, or all its streams if names is empty.
func (r *Repository) readSources(ctx context.Context, id string, names []admin.Name) (m *manifest, sources []*restoreSource, err error) {
	m, err = r.readManifest(ctx, id, visitor{reset: func() { sources = nil }, stream: func(s *streamBackup) {
		if len(names) == 0 || slices.Contains(names, s.Spec.Name) {
			sources = append(sources, &restoreSource{streamBackup: *s, backup: id})
		}
	}})
	if err != nil {
		return nil, nil, err
	}
	for _, s := range sources {
		s.revocations, s.signOuts = m.revocations(), m.signOuts()
		if s.backupTime = m.Created; m.notes != nil {
			s.streamNotes, s.cutTime = m.notes.Streams[s.Incarnation], m.notes.CutTo
		}
		if s.Partial != "" {
			s.warnf("%s", s.Partial.restoreWarning(id))
		}
	}
	return m, sources, nil
}

// selectSources returns the streams to restore. It never falls back silently from an unreadable backup to an older one.
func (r *Repository) selectSources(ctx context.Context, o *RestoreOptions) (selection, error) {
	if o.Backup == "" && !o.Until.IsZero() {
		return r.selectUntil(ctx, o)
	}
	ids, err := r.selectIDs(ctx, o.Backup)
	if err != nil {
		return selection{}, err
	}
	missing := slices.Clone(o.Streams) // requested streams not yet found in any backup
	for _, id := range ids {
		m, sources, err := r.readSources(ctx, id, o.Streams)
		if err != nil {
			return selection{}, err
		}
		contains := func(n admin.Name) bool {
			return slices.ContainsFunc(sources, func(s *restoreSource) bool { return s.Spec.Name == n })
		}
		missing = slices.DeleteFunc(missing, contains)
		if slices.ContainsFunc(o.Streams, func(n admin.Name) bool { return !contains(n) }) {
			continue
		}
		if i := slices.IndexFunc(sources, func(s *restoreSource) bool { return s.Partial != "" }); i >= 0 && o.Backup == "" {
			return selection{}, fmt.Errorf("the newest backup, %s, took stream %s from %s; select a backup from 'felix backup list' with --backup",
				id, sources[i].Spec.Name, sources[i].Partial.explain())
		}
		for i := 0; err == nil && !o.Until.IsZero() && i < len(sources); i++ {
			sources[i].settle(o.Until)
			err = r.warnSingleBackup(ctx, sources[i], o.Until)
		}
		return selection{id: id, created: m.Created, streams: sources}, err
	}
	switch len(missing) {
	case 0:
		return selection{}, fmt.Errorf("found no backup that contains all of the streams %v; restore them separately", o.Streams)
	case 1:
		return selection{}, fmt.Errorf("found no backup that contains stream %s", missing[0])
	}
	return selection{}, fmt.Errorf("found no backup that contains the streams %v", missing)
}

type streamRestore struct {
	*restoreSource

	request admin.RestoreRequest
	skip    bool
	earlier *admin.Stream // the stream that an earlier run of the same restore created, or nil
}

// planRestore returns the restore request for each stream. It detects all conflicts before any stream is created.
func planRestore(sel selection, existing []admin.Stream, o *RestoreOptions) ([]streamRestore, error) {
	if len(sel.streams) == 0 {
		return nil, fmt.Errorf("backup %s contains no streams; select another with --backup", sel.id)
	}
	byName := make(map[admin.Name]*admin.Stream, len(existing))
	for i := range existing {
		byName[existing[i].Spec.Name] = &existing[i]
	}
	plan := make([]streamRestore, len(sel.streams))
	for i, s := range sel.streams {
		p := &plan[i]
		if slices.ContainsFunc(s.Shards, func(shard shardBackup) bool { return shard.hasUnknownState() }) {
			return nil, fmt.Errorf("%w: stream %s has shard state of an unknown kind", ErrNewer, s.Spec.Name)
		}
		p.restoreSource, p.request = s, restoreRequest(s, o)
		p.warnOversized()
		name := p.request.Spec.Name
		if name.IsCache() != s.Spec.IsCache() {
			return nil, fmt.Errorf("cannot restore %s as %s; write a cache as cache~NAME", s.Spec.CatalogName().Describe(), name.CatalogName().Describe())
		}
		if s.Spec.Durability == string(catalog.Postgres) && name != s.Spec.Name {
			s.warnf("restored as %s, it serves the rows that the database has now, without consumer groups or commit values", name)
		} else if s.Spec.Durability == string(catalog.Postgres) && !o.Until.IsZero() {
			s.warnf("--until does not apply to its records or consumer groups, which are in the database")
		}
		if name == s.Spec.Name {
			s.warnDatabaseGroups()
		}
		switch have := byName[name]; {
		case have == nil || have.Restore.Source == p.request.Source:
			p.earlier = have
		case have.Restore.Pending:
			return nil, fmt.Errorf("stream %s has an incomplete restore from %q, and %w; repeat that restore or delete the stream", name, have.Restore.Source, ErrExists)
		case o.SkipExisting:
			p.skip = true
		default:
			return nil, fmt.Errorf("stream %s already exists, and %w; it may have newer records than the backup, so restore beside it with --as, or use --skip-existing", name, ErrExists)
		}
	}
	return plan, nil
}

func restoreRequest(s *restoreSource, o *RestoreOptions) admin.RestoreRequest {
	req := admin.RestoreRequest{Spec: s.Spec, Source: s.backup, HighestOffset: s.Highest, ShardHistory: s.ShardHistory, Placement: s.Placement}
	if s.baseBackup != "" {
		req.Source += " and " + s.baseBackup
	}
	if o.As != (admin.Name{}) {
		req.Source += " stream " + s.Spec.String()
		req.Spec.Name, req.Spec.Owner = o.As, admin.Owner{}
	}
	if !o.Until.IsZero() {
		req.Source += " until " + o.Until.UTC().Format(time.RFC3339Nano)
	}
	if o.NoRetention && hasLog(&s.Spec) {
		req.Source += " without retention"
		req.Spec.Retention = admin.Retention{Compact: s.Spec.Retention.Compact}
	}
	if o.NoOwner {
		req.Spec.Owner = admin.Owner{}
	}
	if s.FirstOffset > 0 && req.Spec.Name == s.Spec.Name {
		req.FirstOffsets = []uint64{s.FirstOffset}
	}
	for _, shard := range s.Shards {
		req.FirstOffsets = append(req.FirstOffsets, shard.First)
		req.HighestOffset = max(req.HighestOffset, shard.Next)
	}
	return req
}
