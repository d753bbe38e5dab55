package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
)

// ErrExists reports a stream that a restore would have to overwrite.
var ErrExists = errors.New("a restore never overwrites a stream")

// RestoreOptions configures a restore.
type RestoreOptions struct {
	// Backup is the id to restore. It defaults to the newest backup that has all of Streams or,
	// with Until, to the first such backup started after that time.
	Backup string
	// Streams defaults to all streams in the backup.
	Streams []admin.Name
	// As renames the only element of Streams.
	As admin.Name
	// Until ends each shard before its first record with a later time.
	Until        time.Time
	SkipExisting bool
	NoOwner      bool
	NoRetention  bool
}

// choose returns the backup to restore, reduced to the requested streams. It never falls back
// silently from an unreadable backup to an older one.
func (r *Repository) choose(ctx context.Context, o *RestoreOptions) (*manifest, error) {
	ids, err := r.candidates(ctx, o.Backup)
	if err != nil {
		return nil, err
	}
	for _, id := range byPreference(ids, o.Until) {
		m, err := r.manifest(ctx, id)
		if err != nil {
			return nil, err
		}
		if len(o.Streams) == 0 {
			return m, nil
		}
		m.Streams = slices.DeleteFunc(m.Streams, func(s streamBackup) bool { return !slices.Contains(o.Streams, s.Spec.Name) })
		if !slices.ContainsFunc(o.Streams, func(n admin.Name) bool {
			return !slices.ContainsFunc(m.Streams, func(s streamBackup) bool { return s.Spec.Name == n })
		}) {
			return m, nil
		}
	}
	return nil, fmt.Errorf("found no backup that contains the streams %v", o.Streams)
}

// byPreference reorders ids, which are newest first. Among the backups that reach until, the
// earliest has lost the fewest records to retention.
func byPreference(ids []string, until time.Time) []string {
	n := 0
	for !until.IsZero() && n < len(ids) && ids[n] >= until.UTC().Format(idTimeLayout) {
		n++
	}
	slices.Reverse(ids[:n])
	return ids
}

// streamRestore is the plan for one stream.
type streamRestore struct {
	request admin.RestoreRequest
	shards  []shardBackup
	skip    bool
}

// planRestore checks every stream before the first one is created.
func planRestore(m *manifest, existing []admin.Stream, o *RestoreOptions) ([]streamRestore, error) {
	if len(m.Streams) == 0 {
		return nil, fmt.Errorf("backup %s contains no streams; select another with --backup", m.ID)
	}
	restores := make(map[admin.Name]admin.Restore, len(existing))
	for i := range existing {
		restores[existing[i].Spec.Name] = existing[i].Restore
	}
	plan := make([]streamRestore, len(m.Streams))
	for i := range m.Streams {
		s, p := &m.Streams[i], &plan[i]
		if slices.ContainsFunc(s.Shards, func(shard shardBackup) bool { return shard.hasUnknownState() }) {
			return nil, fmt.Errorf("%w: stream %s has shard state of an unknown kind", ErrNewer, s.Spec.Name)
		}
		p.request, p.shards = restoreRequest(m.ID, s, o), s.Shards
		name := p.request.Spec.Name
		if name.IsCache() != s.Spec.IsCache() {
			return nil, fmt.Errorf("cannot restore %s as %s; write a cache as cache~NAME", s.Spec.CatalogName().Describe(), name.CatalogName().Describe())
		}
		switch have, exists := restores[name]; {
		case !exists || have.Source == p.request.Source:
		case have.Pending:
			return nil, fmt.Errorf("stream %s has an incomplete restore from %q, and %w; repeat that restore or delete the stream", name, have.Source, ErrExists)
		case o.SkipExisting:
			p.skip = true
		default:
			return nil, fmt.Errorf("stream %s already exists, and %w; delete it, or use --skip-existing or --as", name, ErrExists)
		}
	}
	return plan, nil
}

func restoreRequest(id string, s *streamBackup, o *RestoreOptions) admin.RestoreRequest {
	req := admin.RestoreRequest{Spec: s.Spec, Source: id, HighestOffset: s.Highest}
	if o.As != (admin.Name{}) {
		req.Source += " stream " + s.Spec.String()
		req.Spec.Name, req.Spec.Owner = o.As, admin.Owner{}
	}
	if !o.Until.IsZero() {
		req.Source += " until " + o.Until.UTC().Format(time.RFC3339Nano)
	}
	if o.NoRetention && hasLog(&s.Spec) {
		req.Source += " without retention"
		req.Spec.Retention = admin.Retention{}
	}
	if o.NoOwner {
		req.Spec.Owner = admin.Owner{}
	}
	for _, shard := range s.Shards {
		req.FirstOffsets = append(req.FirstOffsets, shard.First)
		req.HighestOffset = max(req.HighestOffset, shard.Next)
	}
	return req
}
