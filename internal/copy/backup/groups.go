package backup

import (
	"context"
	"slices"
	"time"

	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// isGroupEntry reports whether an entry is part of the progress of a native or Kafka group.
func isGroupEntry(c shardstate.Change) bool {
	return c.Table == shardstate.TableGroups || c.Table == shardstate.TableGroupAcks || c.Table == shardstate.TableDeadLetters || c.IsKafkaOffset()
}

// rewindGroups writes the groups of a shard whose backup is later than the restore time. Acknowledgements have no
// times, so that backup's progress is unusable. Each group comes from the earlier backup, or starts at the oldest record.
func (w *streamRestorer) rewindGroups(ctx context.Context, state *stateWriter, shard *shardBackup, next uint64) error {
	write := func(entries []shardstate.Change) error {
		if len(entries) > 0 {
			w.rewoundGroups.Store(true)
		}
		for i := range entries {
			// Most Kafka consumers skip to the end if their offset is out of range.
			if c := &entries[i]; c.IsKafkaOffset() {
				c.Version = max(c.Version, shard.First)
			}
		}
		resetKafkaOffsets(entries, next)
		return state.add(ctx, entries)
	}
	err := w.eachStatePage(ctx, shard, func(entries []shardstate.Change) error { return write(restartedGroups(entries, shard.First)) })
	if err != nil || shard.earlier == nil {
		return err
	}
	return w.eachStatePage(ctx, shard.earlier, func(entries []shardstate.Change) error {
		return write(slices.DeleteFunc(entries, func(c shardstate.Change) bool { return !isGroupEntry(c) }))
	})
}

// restartedGroups returns a change for each group among the entries that puts it at the offset first.
func restartedGroups(entries []shardstate.Change, first uint64) (restarted []shardstate.Change) {
	for _, c := range entries {
		switch {
		case c.IsKafkaOffset():
			c.Entry = shardstate.Entry{Value: make([]byte, kafkaStampBytes), Version: first}
		case c.Table == shardstate.TableGroups:
			h := groupformat.ParseHeader(c.Value)
			c.Entry, c.Deleted = shardstate.Entry{Version: 1}, h == nil // a group without settings is created again by its next poll
			if h != nil {
				c.Value = h.Restarted(first).Encode()
			}
		default:
			continue
		}
		restarted = append(restarted, c)
	}
	return restarted
}

// warnGroups adds a warning to p if its restored groups can repeat or skip records.
func (w *streamRestorer) warnGroups(p *streamRestore, canRewind func() bool) {
	switch {
	case w.rewoundGroups.Load() && p.baseBackup != "":
		p.warnf("its consumer groups were restored as of backup %s, or start at the oldest record if they are newer, "+
			"so they receive records again; to skip records, use 'felix group seek'", p.baseBackup)
	case w.rewoundGroups.Load():
		p.warnf("its consumer groups start at the oldest record, because backup %s is later than --until; to skip records, use 'felix group seek'", p.backup)
	case w.hasGroups.Load() && p.cutTime.IsZero():
		remedy := "move it back with 'felix group seek'"
		if canRewind() {
			remedy += ", or, if nothing was published to them since, delete the streams and restore without --backup and with --until " + p.backupTime.Format(time.RFC3339Nano) +
				", which takes groups and caches from the preceding backup"
		}
		p.warnf("an earlier release wrote backup %s, so a consumer group that was running may be ahead of its results in other streams; %s", p.backup, remedy)
	}
}

// precedingBackupHasAll reports whether the streams come from one backup, and the backup before it is readable and has
// them all. Otherwise a restore to the start of that backup would restart groups and lose cache entries.
func (r *Repository) precedingBackupHasAll(ctx context.Context, sel selection) bool {
	ids, err := r.listIDs(ctx)
	i := slices.IndexFunc(ids, func(id string) bool { return id < sel.id })
	if err != nil || i < 0 {
		return false
	}
	has := make(map[string]bool)
	_, err = r.readManifest(ctx, ids[i], visitor{
		reset:  func() { clear(has) },
		chunk:  func(chunk) {},
		stream: func(s *streamBackup) { has[s.Incarnation] = true },
	})
	return err == nil && !slices.ContainsFunc(sel.streams, func(s *restoreSource) bool { return s.backup != sel.id || !has[s.Incarnation] })
}
