package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/internal/shardstate"
)

// The versions of a stored consumer group. See docs/internals/formats/consumer-group.md.
const (
	groupFormatV1 = 1
	groupFormatV2 = 2
)

// rewindGroups sets rewoundGroups for shard i of the later backup. A point-in-time restore can bring back records that
// were removed between the two backups, and a consumer group may have skipped those records. Such a group is restored
// from the earlier backup, because its state does not distinguish skipped records from acknowledged ones.
//
// A group that the earlier backup lacks restarts at the oldest record only if undoesRemoval is set, which means that
// the restore undoes a trim or a lower retention limit. Without that condition, ordinary retention would make every
// such group replay the whole shard.
func (r *Repository) rewindGroups(ctx context.Context, before, after *restoreSource, i int, undoesRemoval bool) error {
	a, b := &before.Shards[i], &after.Shards[i]
	earlier, err := r.readGroups(ctx, a)
	if err != nil {
		return err
	}
	later, err := r.readGroups(ctx, b)
	if err != nil {
		return err
	}
	b.rewoundGroups = make(map[string]bool)
	for name, state := range later {
		old, existed := earlier[name]
		if existed && firstUnfinished(old) < b.First && !bytes.Equal(old, state) || !existed && undoesRemoval {
			b.rewoundGroups[name], b.groupsFrom = true, a
		}
		if header := restartedHeader(state, a.First); !existed && undoesRemoval && header != nil {
			b.restartedGroups = append(b.restartedGroups, shardstate.Change{
				Table: shardstate.TableGroups, Key: name, Entry: shardstate.Entry{Value: header, Version: 1},
			})
		}
	}
	warning := fmt.Sprintf("the consumer groups that may have skipped restored records were restored as of backup %s, "+
		"or start at the oldest record if they are newer; to skip records, use 'felix group seek'", before.backup)
	if b.groupsFrom != nil && !slices.Contains(after.warnings, warning) {
		after.warnings = append(after.warnings, warning)
	}
	return nil
}

// readGroups returns the stored progress of a shard's consumer groups by name.
func (r *Repository) readGroups(ctx context.Context, shard *shardBackup) (map[string][]byte, error) {
	groups := make(map[string][]byte)
	err := r.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		for _, c := range entries {
			if c.Table == shardstate.TableGroups {
				groups[c.Key] = bytes.Clone(c.Value)
			}
		}
		return nil
	})
	return groups, err
}

// firstUnfinished returns the lowest offset that a stored group has not finished, or 0 if its format is unknown.
func firstUnfinished(group []byte) uint64 {
	if rest, ok := bytes.CutPrefix(group, []byte{groupFormatV2}); ok {
		cursor, _ := binary.Uvarint(rest)
		return cursor
	}
	rest, ok := bytes.CutPrefix(group, []byte{groupFormatV1})
	if !ok {
		return 0
	}
	read := func() uint64 {
		v, n := binary.Uvarint(rest)
		rest = rest[max(n, 0):]
		return v
	}
	next, _, open := read(), read(), read()
	if open == 0 {
		return next
	}
	return read() // the first offset of the first range of unfinished records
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

// isRewound reports whether an entry belongs to a consumer group that is restored from the earlier backup.
func (s *shardBackup) isRewound(c shardstate.Change) bool {
	name, _, _ := strings.Cut(c.Key, "\x00")
	return (c.Table == shardstate.TableGroups || c.Table == shardstate.TableGroupAcks || c.Table == shardstate.TableDeadLetters) && s.rewoundGroups[name]
}
