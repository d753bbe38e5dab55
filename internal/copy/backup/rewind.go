package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// shardTable is the content of shardstate.TableShard, by key.
type shardTable map[string]shardstate.Change

func (t shardTable) apply(c shardstate.Change) {
	if c.Deleted {
		delete(t, c.Key)
	} else {
		t[c.Key] = c
	}
}

// commitAtOrAfter returns the offset of the newest atomic commit, and whether it is at or after the given offset.
func (t shardTable) commitAtOrAfter(offset uint64) (uint64, bool) {
	c, ok := t[shardstate.KeyCommit]
	return c.Version, ok && c.Version >= offset
}

// trimmedAtOrAfter reports whether the control record of the newest trim is at or after offset.
func (t shardTable) trimmedAtOrAfter(offset uint64) bool {
	return t[shardstate.KeyControlRun].Version > offset || t[shardstate.KeyTrim].Version > offset
}

// trimOffset returns the offset that the newest trim requested, or 0 if there was no trim.
func (t shardTable) trimOffset() uint64 { return t[shardstate.KeyTrim].Version }

// readShardTable returns a shard's TableShard entries, which are in its first state page.
func (r *Repository) readShardTable(ctx context.Context, shard *shardBackup) (shardTable, error) {
	o, ok := shard.State[stateKind(0)]
	if !ok {
		return shardTable{}, nil
	}
	entries, err := r.readState(ctx, o)
	return shardTableOf(entries), err
}

// shardTableOf returns the TableShard entries of a page, without retaining the page.
func shardTableOf(entries []shardstate.Change) shardTable {
	table := make(shardTable)
	for _, c := range entries {
		if c.Table == shardstate.TableShard {
			c.Value = slices.Clone(c.Value)
			table.apply(c)
		}
	}
	return table
}

// rewind undoes the atomic commits, newest first, and the trims whose records are not restored. The next parameter is
// the offset at which the restored records end.
func (r *Repository) rewind(ctx context.Context, state *stateWriter, shard *shardBackup, next uint64) error {
	for _, c := range slices.Backward(shard.Chunks) {
		if _, ok := state.table.commitAtOrAfter(max(next, c.First)); !ok {
			continue
		}
		records, err := r.readChunk(ctx, c)
		if err != nil {
			return err
		}
		undo, err := undoByOffset(records)
		if err != nil {
			return err
		}
		for last, ok := state.table.commitAtOrAfter(next); ok && undo[last] != nil; last, ok = state.table.commitAtOrAfter(next) {
			changes, err := shardstate.ParseChanges(undo[last])
			if err != nil {
				return fmt.Errorf("%w: the commit at offset %d: %w", ErrCorrupt, last, err)
			}
			if err := state.add(ctx, changes); err != nil {
				return err
			}
			undo[last] = nil
		}
	}
	if last, ok := state.table.commitAtOrAfter(next); ok {
		return fmt.Errorf("the commit at offset %d replaced too much state to be undone; use a later --until or an earlier --backup", last)
	}
	if !state.table.trimmedAtOrAfter(next) {
		return nil
	}
	state.table.undoTrims(next, shard.earlierTable)
	// The log can end with a trim that no backup's state describes. A read up to the end would wait for an event after it.
	first, end, err := r.finalControlRun(ctx, shard, next)
	if first < end {
		entry := shardstate.Entry{Value: binary.BigEndian.AppendUint64(nil, first), Version: end}
		state.table.apply(shardstate.Change{Table: shardstate.TableShard, Key: shardstate.KeyControlRun, Entry: entry})
	}
	return err
}

// finalControlRun returns the offsets of the consecutive control records that only gaps separate from the offset next.
func (r *Repository) finalControlRun(ctx context.Context, shard *shardBackup, next uint64) (first, end uint64, _ error) {
	for _, c := range slices.Backward(shard.Chunks) {
		if c.First >= next {
			continue
		}
		records, err := r.readChunk(ctx, c)
		if err != nil {
			return 0, 0, err
		}
		for _, record := range slices.Backward(records) {
			switch {
			case record.Base >= next, record.Kind == seglog.KindGap && end == 0:
			case record.Kind == seglog.KindGenerationStart:
				first, end = record.Base, max(end, record.Next())
			default:
				return first, end, nil
			}
		}
	}
	return first, end, nil
}

// undoTrims replaces a trim at or after the offset next by the trim in an earlier table, if that has one.
func (t shardTable) undoTrims(next uint64, earlier shardTable) {
	if !t.trimmedAtOrAfter(next) {
		return
	}
	for _, key := range []string{shardstate.KeyTrim, shardstate.KeyControlRun} {
		delete(t, key)
		if c, ok := earlier[key]; ok && !earlier.trimmedAtOrAfter(next) {
			t.apply(c)
		}
	}
}

// undoByOffset returns the encoded changes that undo each commit among records.
func undoByOffset(records []seglog.Record) (map[uint64][]byte, error) {
	undo := make(map[uint64][]byte)
	collect := func(r seglog.Record) error {
		events, err := logpage.Events(&r)
		attributes := events.Meta.Reader(0)
		for n := range uint64(events.Count) {
			if a := attributes.Next(); len(a.Private) > 0 {
				undo[r.Base+n] = slices.Clone(a.Private)
			}
		}
		return err
	}
	for i := range records {
		if err := records[i].EachPart(collect); err != nil {
			return nil, err
		}
	}
	return undo, nil
}
