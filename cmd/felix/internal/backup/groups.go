package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"felix.dev/felix/internal/shardstate"
)

// groupFormatV2 starts a stored consumer group that has settings. See docs/internals/formats/consumer-group.md.
const groupFormatV2 = 2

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
			c.Entry = shardstate.Entry{Value: restartedHeader(c.Value, first), Version: 1}
			c.Deleted = c.Value == nil // a group without settings is created again by its next poll
		default:
			continue
		}
		restarted = append(restarted, c)
	}
	return restarted
}

// warnGroups adds a warning to p if its restored groups can repeat or skip records.
func (w *streamRestorer) warnGroups(p *streamRestore) {
	switch {
	case w.rewoundGroups.Load() && p.baseBackup != "":
		p.warnf("its consumer groups were restored as of backup %s, or start at the oldest record if they are newer, "+
			"so they receive records again; to skip records, use 'felix group seek'", p.baseBackup)
	case w.rewoundGroups.Load():
		p.warnf("its consumer groups start at the oldest record, because backup %s is later than --until; to skip records, use 'felix group seek'", p.backup)
	case w.hasGroups.Load() && p.cutTime.IsZero():
		p.warnf("an earlier release wrote backup %s, so a consumer group that was running may be ahead of its results in other streams; "+
			"move it back with 'felix group seek', or delete the streams and restore with --until %s",
			p.backup, p.backupTime.Format(time.RFC3339Nano))
	}
}

// restartedHeader returns the header of a group that has the settings of a stored group, and has read nothing from the
// given offset on. It returns nil if the stored group has no settings.
func restartedHeader(group []byte, offset uint64) []byte {
	// The positions of the values in a header, which may end after its settings.
	const cursor, next, firstSetting, settingsEnd = 0, 1, 7, 14
	rest, ok := bytes.CutPrefix(group, []byte{groupFormatV2})
	if !ok {
		return nil
	}
	header := []byte{groupFormatV2}
	for i := range settingsEnd {
		value, n := binary.Uvarint(rest)
		switch {
		case n <= 0:
			return nil
		case i == cursor, i == next:
			value = offset
		case i < firstSetting:
			value = 0
		}
		header, rest = binary.AppendUvarint(header, value), rest[n:]
	}
	return header
}
