package backup

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"felix.dev/felix/internal/format/shardstate"
)

// A value in TableMessageIDAges is a time and the hashes of a batch's IDs. See docs/internals/formats/state.md.
const (
	idTimeBytes = 8
	idHashBytes = 16
)

// renewMessageIDs restarts the lifetime of the message IDs among the entries. With their original age, they would expire
// before the restored groups repeat their last records.
func renewMessageIDs(entries []shardstate.Change, now time.Time) {
	for i := range entries {
		if c := &entries[i]; c.Table == shardstate.TableMessageIDAges && len(c.Value) >= idTimeBytes {
			c.Value = append(binary.BigEndian.AppendUint64(nil, uint64(now.UnixMicro())), c.Value[idTimeBytes:]...)
		}
	}
}

// writeEarlierIDs writes the message IDs of the earlier backup, if there is one. Its groups repeat records whose results'
// IDs may have expired before the later backup.
func (w *streamRestorer) writeEarlierIDs(ctx context.Context, state *stateWriter, shard *shardBackup, next uint64) error {
	if shard.earlier == nil {
		return nil
	}
	// An expired ID can be used again. The broker would forget it with its earlier batch if that still listed it.
	newer := make(map[string]bool)
	err := w.eachStateEntry(ctx, shard, func(c shardstate.Change) {
		if c.Table == shardstate.TableMessageIDs && next > shard.First && c.Version >= shard.earlier.Next && c.Version < next {
			newer[c.Key] = true
		}
	})
	if err != nil {
		return err
	}
	return w.eachStatePage(ctx, shard.earlier, func(entries []shardstate.Change) error {
		entries = slices.DeleteFunc(entries, func(c shardstate.Change) bool { return !c.IsMessageID() || c.Version >= next })
		renewMessageIDs(entries, w.Now())
		unlistMessageIDs(entries, newer)
		return state.add(ctx, entries)
	})
}

// unlistMessageIDs removes hashes from the batches among the entries, and deletes the batches that become empty.
func unlistMessageIDs(entries []shardstate.Change, hashes map[string]bool) {
	for i := range entries {
		c := &entries[i]
		if c.Table != shardstate.TableMessageIDAges || len(c.Value) < idTimeBytes {
			continue
		}
		batch := slices.Clone(c.Value[:idTimeBytes])
		for hash := range slices.Chunk(c.Value[idTimeBytes:], idHashBytes) {
			if !hashes[string(hash)] {
				batch = append(batch, hash...)
			}
		}
		c.Value, c.Deleted = batch, len(batch) == idTimeBytes
	}
}
