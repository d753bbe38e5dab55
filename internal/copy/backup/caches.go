package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// expiryBytes is the size of the expiry that starts a value in TableCache and a key in TableCacheExpiry. See
// docs/internals/formats/cache.md.
const expiryBytes = 8

// copyCache stores a snapshot of a cache's shard. Changes to a cache can be replayed but not undone, so the snapshot
// precedes the cut.
func (w *shardCopy) copyCache(ctx context.Context) error {
	if !w.ref.Name.IsCache() {
		return nil
	}
	err := w.copyWithSnapshot(ctx)
	w.cache = w.result
	return err
}

// advanceCache adds the changes between a cache's snapshot and the end of the copied records to its state.
func (w *shardCopy) advanceCache(ctx context.Context) error {
	if w.result.First > w.cache.Next {
		w.notice(ctx, "ends earlier than the backup's point in time, because its history is too short for the changes during the backup")
		w.result = w.cache
		return nil
	}
	u := w.newStateUpload()
	if err := w.replayCache(ctx, &u.stateWriter, &w.result, w.cache.Next, w.result.Next); err != nil {
		return err
	}
	return w.appendState(ctx, u)
}

// replayCache writes the changes that apply the records in [from, to) to the state of a cache's shard.
func (r *Repository) replayCache(ctx context.Context, out *stateWriter, shard *shardBackup, from, to uint64) error {
	newest := make(map[string]uint64)
	err := r.eachCacheChange(ctx, shard, from, to, func(offset uint64, c wire.CacheChange) error {
		newest[string(c.Key)] = offset
		return nil
	})
	if err != nil || len(newest) == 0 {
		return err
	}
	err = r.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		var outdated []shardstate.Change
		for _, c := range entries {
			if _, changed := newest[c.Key]; changed && hasExpiry(c) {
				outdated = append(outdated, shardstate.Change{Table: shardstate.TableCacheExpiry, Key: expiryKey(c), Deleted: true})
			}
		}
		return out.add(ctx, outdated)
	})
	if err != nil {
		return err
	}
	return r.eachCacheChange(ctx, shard, from, to, func(offset uint64, c wire.CacheChange) error {
		if newest[string(c.Key)] != offset {
			return nil
		}
		entry := shardstate.Entry{Value: append(binary.BigEndian.AppendUint64(nil, c.ExpiresAtMillis), c.Value...), Version: offset}
		return out.add(ctx, withExpiries([]shardstate.Change{{Table: shardstate.TableCache, Key: string(c.Key), Entry: entry, Deleted: c.Deleted}}))
	})
}

func (r *Repository) eachCacheChange(ctx context.Context, shard *shardBackup, from, to uint64, visit func(uint64, wire.CacheChange) error) error {
	for _, c := range shard.Chunks {
		if max(c.First, from) >= min(c.Next, to) {
			continue
		}
		records, err := r.readChunk(ctx, c)
		if err != nil {
			return err
		}
		for i := range records {
			events, _ := logpage.Events(&records[i]) // the chunk was validated when it was read
			for n, payload := range events.All() {
				offset := records[i].Base + uint64(n)
				if offset < from || offset >= to {
					continue
				}
				change, err := wire.ParseCacheChange(payload)
				if err != nil {
					return fmt.Errorf("%w: the cache change at offset %d: %w", ErrCorrupt, offset, err)
				}
				if err := visit(offset, change); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func hasExpiry(c shardstate.Change) bool {
	return c.Table == shardstate.TableCache && !c.Deleted && len(c.Value) >= expiryBytes && binary.BigEndian.Uint64(c.Value) != 0
}

func expiryKey(c shardstate.Change) string { return string(c.Value[:expiryBytes]) + c.Key }

// withExpiries appends the entries of TableCacheExpiry that the given entries need.
func withExpiries(entries []shardstate.Change) []shardstate.Change {
	for _, c := range entries {
		if hasExpiry(c) {
			entries = append(entries, shardstate.Change{Table: shardstate.TableCacheExpiry, Key: expiryKey(c)})
		}
	}
	return entries
}

// rewindCache writes the entries that a cache's shard is known to have had at the offset next: those that have not
// changed since, and those in its history. Counters have no history, so they are omitted.
func (r *Repository) rewindCache(ctx context.Context, out *stateWriter, shard *shardBackup, next uint64) error {
	if next == shard.First { // the entries below the history can also be later than the restore time
		return nil
	}
	err := r.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		return out.add(ctx, withExpiries(slices.DeleteFunc(entries, func(c shardstate.Change) bool {
			return c.Table != shardstate.TableCache || c.Deleted || c.Version >= shard.First
		})))
	})
	if err != nil {
		return err
	}
	return r.replayCache(ctx, out, shard, shard.First, next)
}

// warnRewoundCache adds warnings to s for the data that rewindCache omits.
func (r *Repository) warnRewoundCache(ctx context.Context, s *restoreSource, until time.Time) error {
	s.warnf("restored without its counters, and without the keys whose values at --until are not in the history of backup %s, which is later", s.backup)
	emptied := 0
	for i := range s.Shards {
		known, err := r.hasRecordsBy(ctx, s.Shards[i:i+1], until)
		if err != nil {
			return err
		}
		if !known && s.Shards[i].First > 0 {
			emptied++
		}
	}
	if emptied > 0 {
		s.warnf("%d of its %d shards were restored empty, because their history begins after --until; "+
			"for the later contents, and if nothing was written to it since, delete the cache and restore it with --stream %s --backup %s and without --until", emptied, len(s.Shards), s.Spec.Name, s.backup)
	}
	return nil
}
