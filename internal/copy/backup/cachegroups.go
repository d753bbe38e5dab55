package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// warnCacheGroups reports the offsets at which the consumer groups of the streams that are not restored match the restored
// caches. A backup does not record which groups write to a cache, so the first cache of each backup lists them all.
func (r *Repository) warnCacheGroups(ctx context.Context, plan []streamRestore, existing []admin.Stream, until time.Time) {
	unrestored := make(map[admin.Name]bool, len(existing))
	for i := range existing {
		if name := existing[i].Spec.Name; !name.IsCache() {
			unrestored[name] = true
		}
	}
	for i := range plan {
		if !plan[i].skip {
			delete(unrestored, plan[i].request.Spec.Name)
		}
	}
	reported := make(map[string]bool)
	for i := range plan {
		p := &plan[i]
		// The groups in a backup match a cache only if the backup has one point in time, and the cache returns to it.
		matches := !p.cutTime.IsZero() && !p.isLaterThan(until) && p.baseBackup == ""
		if !p.Spec.IsCache() || p.skip || !matches || reported[p.backup] || len(unrestored) == 0 {
			continue
		}
		reported[p.backup] = true
		switch lines, err := r.describeGroups(ctx, p.backup, unrestored); {
		case err != nil:
			p.warnf("cannot read the offsets of the consumer groups in backup %s: %v; to try again, repeat the restore", p.backup, err)
		case len(lines) > 0:
			p.warnf("a consumer group that writes to a restored cache must not be beyond its offsets in backup %s; "+
				"move such a group back before you start its workers", p.backup)
			p.warnings = append(p.warnings, lines...)
		}
	}
}

// describeGroups returns a line with the committed offsets of each group of the selected streams in a backup.
func (r *Repository) describeGroups(ctx context.Context, id string, selected map[admin.Name]bool) (lines []string, err error) {
	var streams []streamBackup
	m, err := r.readManifest(ctx, id, visitor{reset: func() { streams = nil }, stream: func(s *streamBackup) {
		if selected[s.Spec.Name] {
			for i := range s.Shards {
				s.Shards[i].Chunks = nil
			}
			streams = append(streams, *s)
		}
	}})
	if err != nil {
		return nil, err
	}
	for i := range streams {
		s, positions := &streams[i], make(map[string][]string)
		add := func(shard int, offsets map[string]uint64) {
			for group, offset := range offsets {
				positions[group] = append(positions[group], fmt.Sprintf("offset %d of shard %d", offset, shard))
			}
		}
		if m.notes != nil {
			add(0, m.notes.Streams[s.Incarnation].Groups) // a Postgres stream has one shard
		}
		for shard := range s.Shards {
			offsets, err := r.committedOffsets(ctx, &s.Shards[shard])
			if err != nil {
				return nil, shardError(s.Spec.Name, shard, err)
			}
			add(shard, offsets)
		}
		for _, group := range slices.Sorted(maps.Keys(positions)) {
			lines = append(lines, fmt.Sprintf("group %q of stream %s was at %s", group, s.Spec.Name, strings.Join(positions[group], ", ")))
		}
	}
	return lines, nil
}

// committedOffsets returns the committed offsets of a shard's groups by name. A Kafka group's name has its prefix.
func (r *Repository) committedOffsets(ctx context.Context, shard *shardBackup) (map[string]uint64, error) {
	offsets := make(map[string]uint64)
	err := r.eachStateEntry(ctx, shard, func(c shardstate.Change) {
		group, offset, valid := c.Key, c.Version, int64(c.Version) >= 0 // Kafka clients can commit negative offsets
		switch {
		case c.IsKafkaOffset():
			group = admin.KafkaGroupPrefix + group
		case c.Table == shardstate.TableGroups:
			offset, valid = nativeCommitted(c.Value)
		default:
			return
		}
		if valid && !c.Deleted {
			offsets[group] = offset
		} else {
			delete(offsets, group)
		}
	})
	return offsets, err
}

// nativeCommitted returns the committed offset in a native group's header of either version.
func nativeCommitted(header []byte) (offset uint64, valid bool) {
	if h := groupformat.ParseHeader(header); h != nil {
		return h.Cursor, true
	}
	if u := groupformat.Upgrade(header, nil, &groupformat.Header{}); u != nil {
		return u.Header.Cursor, true
	}
	return 0, false
}
