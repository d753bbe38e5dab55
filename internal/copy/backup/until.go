package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
)

// timeline contains the backups of one stream name just before and just after the restore time. Either may be nil.
type timeline struct{ before, after *restoreSource }

// selectUntil returns each stream as it was at o.Until. The first backup after that time has the latest records, but
// lacks any that were trimmed or deleted since o.Until, so the preceding backup is read too.
func (r *Repository) selectUntil(ctx context.Context, o *RestoreOptions) (selection, error) {
	ids, err := r.listIDs(ctx)
	if err != nil || len(ids) == 0 {
		return selection{}, cmp.Or(err, ErrNoBackups)
	}
	after, before, err := r.splitBackups(ctx, ids, o.Until)
	if err != nil {
		return selection{}, fmt.Errorf("%w; select another backup with --backup", err)
	}
	lines := make(map[admin.Name]*timeline)
	for _, name := range o.Streams {
		lines[name] = new(timeline)
	}
	var sel selection
	for side, ids := range [][]string{after, before} {
		if err := r.fillTimelines(ctx, lines, ids, side == 0, o, &sel); err != nil {
			return selection{}, fmt.Errorf("%w; select another backup with --backup", err)
		}
	}
	byText := func(a, b admin.Name) int { return cmp.Compare(a.String(), b.String()) }
	for _, name := range slices.SortedFunc(maps.Keys(lines), byText) {
		if *lines[name] == (timeline{}) {
			return selection{}, fmt.Errorf("found no backup that contains stream %s", name)
		}
		s, err := r.streamAt(ctx, *lines[name], o)
		if err != nil {
			return selection{}, fmt.Errorf("stream %s: %w", name, err)
		}
		if s != nil {
			sel.streams = append(sel.streams, s)
		}
	}
	if len(sel.streams) == 0 {
		return selection{}, fmt.Errorf("no backup has a stream that existed at %s", o.Until.Format(time.RFC3339))
	}
	return sel, nil
}

// splitBackups divides ids, which are newest first, into the backups with progress from after the restore time and the
// others. Both results start with the backup to prefer.
func (r *Repository) splitBackups(ctx context.Context, ids []string, until time.Time) (after, before []string, _ error) {
	var during []string // backups that can also lack records from before the restore time
	for i, id := range ids {
		if id < until.UTC().Format(idTimeLayout) {
			n, err := r.readNotes(ctx, id)
			if err != nil {
				return nil, nil, err
			}
			if !n.CutTo.After(until) {
				before = ids[i:]
				break
			}
			if n.CutFrom.Before(until) {
				during = append(during, id)
				continue
			}
		}
		after = append(after, id)
	}
	slices.Reverse(after)
	return append(after, during...), before, nil
}

// fillTimelines adds the streams of the nearest backup on one side of o.Until to lines. ids lists that side's backups,
// nearest first. More distant backups are read only while a stream that was requested by name is missing.
func (r *Repository) fillTimelines(ctx context.Context, lines map[admin.Name]*timeline, ids []string, after bool, o *RestoreOptions, sel *selection) error {
	lacking := func(name admin.Name) bool {
		l := lines[name]
		if after {
			return l.after == nil
		}
		return l.before == nil && (l.after == nil || l.after.Created.After(o.Until))
	}
	for i, id := range ids {
		if i > 0 && !slices.ContainsFunc(o.Streams, lacking) {
			break
		}
		m, sources, err := r.readSources(ctx, id, o.Streams)
		if err != nil {
			return err
		}
		if sel.id == "" {
			sel.id, sel.created = m.ID, m.Created
		}
		for _, s := range sources {
			s.settle(o.Until)
			l := cmp.Or(lines[s.Spec.Name], new(timeline))
			if lines[s.Spec.Name] = l; after {
				l.after = cmp.Or(l.after, s)
			} else {
				l.before = cmp.Or(l.before, s)
			}
		}
	}
	return nil
}

// streamAt returns the stream that had the timeline's name at o.Until, or nil if there was none.
func (r *Repository) streamAt(ctx context.Context, l timeline, o *RestoreOptions) (*restoreSource, error) {
	before, after := l.before, l.after
	if before != nil && after != nil {
		before.Highest = max(before.Highest, after.Highest)
		after.Highest = before.Highest
	}
	switch {
	case after == nil:
		return before.warnRestoredAsOfBackup("no later backup contains it"), nil
	case before != nil && before.Incarnation == after.Incarnation && after.Spec.IsCache():
		return before.warnRestoredAsOfBackup("the changes to a cache cannot be undone"), nil
	case before != nil && before.Incarnation == after.Incarnation:
		return r.merge(ctx, before, after, o.Until)
	}
	created := after.Created.After(o.Until) // false if the manifest has no notes section, which stores the creation time
	if before != nil && created {
		return before.warnRestoredAsOfBackup("it was recreated after --until"), nil
	}
	// Check the records too, because a stream that was itself restored has records older than its creation time.
	hasRecords, err := r.hasRecordsBy(ctx, after.Shards, o.Until)
	switch {
	case err != nil:
		return nil, err
	case !hasRecords && before != nil && after.Created.IsZero():
		return before.warnRestoredAsOfBackup("it was recreated"), nil
	case !hasRecords && created && len(o.Streams) == 0:
		return nil, nil
	}
	return after, r.warnSingleBackup(ctx, after, o.Until)
}

// warnSingleBackup adds warnings to s for the data that cannot be restored from its backup alone.
func (r *Repository) warnSingleBackup(ctx context.Context, s *restoreSource, until time.Time) error {
	if !s.isLaterThan(until) {
		return nil
	}
	for group := range s.Groups {
		s.Groups[group] = s.FirstOffset
	}
	if s.Spec.IsCache() {
		return r.warnRewoundCache(ctx, s, until)
	}
	for i := range s.Shards {
		if err := r.warnTrimmed(ctx, s, i, until); err != nil {
			return err
		}
	}
	hasRecords, err := r.hasRecordsBy(ctx, s.Shards, until)
	if err == nil && !hasRecords && slices.ContainsFunc(s.Shards, func(shard shardBackup) bool { return shard.Next > 0 }) {
		s.warnf("restored empty: backup %s has no records from before --until, so any commit state is as of its oldest record", s.backup)
	}
	return err
}

// warnTrimmed adds a warning to s if shard i lacks records because it was trimmed after the restore time.
func (r *Repository) warnTrimmed(ctx context.Context, s *restoreSource, i int, until time.Time) error {
	shard := &s.Shards[i]
	table, err := r.readShardTable(ctx, shard)
	if err != nil || !table.trimmedAtOrAfter(shard.First) {
		return err
	}
	end, _, err := r.endAt(ctx, shard, until)
	if err == nil && table.trimmedAtOrAfter(end) {
		s.warnf("shard %d lacks the records below offset %d, because it was trimmed between --until and backup %s", i, shard.First, s.backup)
	}
	return err
}

func (s *restoreSource) warnRestoredAsOfBackup(reason string) *restoreSource {
	s.warnf("restored as of backup %s, without any changes between that backup and --until, because %s", s.backup, reason)
	return s
}

// merge combines two backups of one incarnation, taken before and after the restore time. It modifies the later one.
func (r *Repository) merge(ctx context.Context, before, after *restoreSource, until time.Time) (*restoreSource, error) {
	after.baseBackup, after.LargestShardBytes = before.backup, max(before.LargestShardBytes, after.LargestShardBytes)
	for group := range after.Groups {
		after.Groups[group] = max(before.Groups[group], after.FirstOffset)
	}
	if added := after.Shards[min(len(before.Shards), len(after.Shards)):]; len(added) > 0 {
		used, err := r.hasRecordsBy(ctx, added, until)
		if err != nil {
			return nil, err
		}
		if !used && !after.compactionMayHideUse(len(before.Shards), until) {
			after.Shards, after.Spec.Shards = after.Shards[:len(before.Shards)], before.Spec.Shards
			after.ShardHistory = slices.DeleteFunc(after.ShardHistory, func(a wire.ShardAddition) bool { return a.To > after.Spec.Shards })
		}
	}
	for i := range after.Shards {
		var err error
		if i < len(before.Shards) {
			err = r.mergeShard(ctx, before, after, i, until)
		} else {
			err = r.warnTrimmed(ctx, after, i, until)
		}
		if err != nil {
			return nil, fmt.Errorf("shard %d: %w", i, err)
		}
	}
	after.mergeRetention(before)
	after.mergeCompaction(before)
	return after, nil
}

// mergeShard modifies shard i of the later backup so that it has the records that it had at the restore time. Records
// that were removed since then come from the earlier backup. If that is impossible, mergeShard adds a warning.
func (r *Repository) mergeShard(ctx context.Context, before, after *restoreSource, i int, until time.Time) (err error) {
	a, b := &before.Shards[i], &after.Shards[i]
	continues, err := r.isContinuation(ctx, a, b)
	if errors.Is(err, errCompacted) { // after a volume rollback, the earlier progress would skip records
		after.warnf("shard %d is too compacted to rule out a volume rollback between backups %s and %s, so they were not combined and its groups can repeat all records",
			i, before.backup, after.backup)
		if err = nil; b.First <= a.First {
			return nil
		}
	}
	if continues || a.Next < b.chunksStart() { // after a volume rollback, the earlier offsets belong to other records
		b.earlier, b.settled = a, a.settled
	}
	if err != nil || continues && b.First <= a.First {
		return err
	}
	end, endTime, err := r.endAt(ctx, b, until)
	if err != nil {
		return err
	}
	table, err := r.readShardTable(ctx, b)
	if err != nil {
		return err
	}
	// A trim to an offset inside an offset gap removes the whole gap.
	trimmedTo, err := r.afterGap(ctx, slices.Concat(a.Chunks, b.Chunks), table.trimOffset())
	if err != nil {
		return err
	}
	marks, revives := a.Compaction.copy(b.Compaction, b.First, false)
	switch {
	// The trim happened before the restore time, so the trimmed records are not restored.
	case trimmedTo >= b.First && !table.trimmedAtOrAfter(end) && b.First > a.First:
	case continues && revives:
		after.warnf("shard %d lacks the records below offset %d, because backup %s may lack their tombstones", i, b.First, after.backup)
	case continues:
		b.Compaction = marks
		after.undoesTrim = after.undoesTrim || trimmedTo > a.First
		b.earlierTable, err = r.readShardTable(ctx, a)
		older := slices.DeleteFunc(slices.Clone(a.Chunks), func(c chunk) bool { return c.First >= b.First })
		b.First, b.Chunks = a.First, append(older, b.Chunks...)
	case endTime.Before(before.backupTime):
		after.warnf("shard %d was restored as of backup %s, because backup %s does not continue at offset %d", i, before.backup, after.backup, a.Next)
		*b = *a
		b.earlier = a
	case a.Next > a.First:
		after.warnf("shard %d was restored without the records of backup %s, because backup %s does not continue at offset %d; restore them separately with --backup and --as",
			i, before.backup, after.backup, a.Next)
	default:
		err = r.warnTrimmed(ctx, after, i, until)
	}
	return err
}

// isContinuation reports whether the records of the later backup b continue those of a, with no records missing in
// between and no volume rollback.
func (r *Repository) isContinuation(ctx context.Context, a, b *shardBackup) (bool, error) {
	if a.Next < b.chunksStart() || a.Next > b.Next {
		return false, nil
	}
	i := slices.IndexFunc(b.Chunks, func(c chunk) bool { return c.First < a.Next && a.Next <= c.Next })
	if i < 0 || len(a.Chunks) == 0 || b.Chunks[i] == a.Chunks[len(a.Chunks)-1] {
		return true, nil
	}
	want, wantErr := r.fingerprint(ctx, a.Chunks[len(a.Chunks)-1], a.Next-1)
	got, err := r.fingerprint(ctx, b.Chunks[i], a.Next-1)
	switch err = cmp.Or(wantErr, err); {
	case err != nil:
		return false, err
	case got.kind != seglog.KindCompacted && want.kind != seglog.KindCompacted:
		return got == want, nil
	case got.micros == want.micros: // removed offsets retain their latest append time
		return true, nil
	}
	return false, errCompacted
}

type recordID struct {
	kind    seglog.Kind
	micros  int64
	payload string // a digest
}

// fingerprint identifies the content at an offset in a chunk, regardless of how a replica grouped events into records.
func (r *Repository) fingerprint(ctx context.Context, c chunk, offset uint64) (recordID, error) {
	records, err := r.readChunk(ctx, c)
	if err == nil {
		records, err = seglog.RecordsFrom(records, offset)
	}
	if err == nil {
		records[0], err = records[0].PartAt(offset)
	}
	if err != nil {
		return recordID{}, err
	}
	id := recordID{kind: records[0].Kind, micros: records[0].TimeMicros}
	events, err := logpage.Events(&records[0])
	for _, payload := range events.All() {
		return recordID{id.kind, id.micros, digest(payload)}, err
	}
	return id, err
}

// endAt returns the offset that follows the shard's last record at or before the given time, and that record's
// timestamp. If there is no such record, it returns the first offset of the chunks and the zero time.
func (r *Repository) endAt(ctx context.Context, shard *shardBackup, until time.Time) (next uint64, last time.Time, _ error) {
	next = shard.chunksStart()
	for low, high := 0, len(shard.Chunks); low < high; {
		middle := (low + high) / 2
		records, err := r.readChunk(ctx, shard.Chunks[middle])
		if err != nil {
			return 0, last, err
		}
		if records = recordsUntil(records, until); len(records) == 0 {
			high = middle
			continue
		}
		record := records[len(records)-1]
		next, last, low = record.Next(), time.UnixMicro(record.TimeMicros), middle+1
	}
	return next, last, nil
}

// hasRecordsBy reports whether any of the shards has a record with a timestamp at or before the given time.
func (r *Repository) hasRecordsBy(ctx context.Context, shards []shardBackup, until time.Time) (bool, error) {
	for i := range shards {
		if len(shards[i].Chunks) == 0 {
			continue
		}
		records, err := r.readChunk(ctx, shards[i].Chunks[0])
		if err == nil {
			records, err = seglog.RecordsFrom(records, shards[i].First)
		}
		if err != nil || len(recordsUntil(records, until)) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// recordsUntil returns the leading records with timestamps at or before the given time, or all if that time is zero.
func recordsUntil(records []seglog.Record, until time.Time) []seglog.Record {
	if i := slices.IndexFunc(records, func(r seglog.Record) bool { return !until.IsZero() && r.TimeMicros > until.UnixMicro() }); i >= 0 {
		return records[:i]
	}
	return records
}
