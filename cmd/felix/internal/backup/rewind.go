package backup

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/logpage"
	"felix.dev/felix/internal/shardstate"
)

// rewind undoes the commits at offset next and beyond, newest first.
func (r *Repository) rewind(ctx context.Context, state *shardstate.State, shard *shardBackup, next uint64) (*shardstate.State, error) {
	for _, c := range slices.Backward(shard.Chunks) {
		if last, ok := lastCommit(state); !ok || last < max(next, c.First) {
			continue
		}
		records, err := r.readChunk(ctx, c)
		if err != nil {
			return nil, err
		}
		undo, err := undoByOffset(records)
		if err != nil {
			return nil, err
		}
		for last, ok := lastCommit(state); ok && last >= next && undo[last] != nil; last, ok = lastCommit(state) {
			batch := state.Begin()
			if err := batch.LoadPage(undo[last]); err != nil {
				return nil, fmt.Errorf("%w: the commit at offset %d: %w", ErrCorrupt, last, err)
			}
			state, undo[last] = batch.Finish(), nil
		}
	}
	if last, ok := lastCommit(state); ok && last >= next {
		return nil, fmt.Errorf("the commit at offset %d replaced too much state to be undone; use a later --until or an earlier --backup", last)
	}
	batch := state.Begin()
	for _, key := range []string{shardstate.KeyTrim, shardstate.KeyControlRun} {
		if e, _ := state.Get(shardstate.TableShard, key); e.Version > next {
			batch.Load(shardstate.Change{Table: shardstate.TableShard, Key: key, Deleted: true})
		}
	}
	return batch.Finish(), nil
}

func lastCommit(state *shardstate.State) (offset uint64, ok bool) {
	e, ok := state.Get(shardstate.TableShard, shardstate.KeyCommit)
	return e.Version, ok
}

// undoByOffset returns the encoded changes that undo each commit among records.
func undoByOffset(records []seglog.Record) (map[uint64][]byte, error) {
	undo := make(map[uint64][]byte)
	for i := range records {
		events, err := logpage.Events(&records[i])
		if err != nil {
			return nil, err
		}
		attributes := events.Meta.Reader(0)
		for n := range uint64(events.Count) {
			if a := attributes.Next(); len(a.Private) > 0 {
				undo[records[i].Base+n] = a.Private
			}
		}
	}
	return undo, nil
}
