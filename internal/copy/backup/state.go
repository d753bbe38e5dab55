package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/shardstate"
)

// stateHeader is the prefix of an object that contains a page of shard state.
const stateHeader = "FELIXBST\x00\x01"

// stateKind returns the key of a page in shardBackup.State.
func stateKind(page int) string { return "tables/" + strconv.Itoa(page) }

// hasUnknownState reports whether State has any key other than those of consecutively numbered state pages.
func (s *shardBackup) hasUnknownState() bool {
	for i := range len(s.State) {
		if _, ok := s.State[stateKind(i)]; !ok {
			return true
		}
	}
	return false
}

func (r *Repository) readState(ctx context.Context, o object) ([]shardstate.Change, error) {
	data, err := r.readObject(ctx, o)
	if err != nil {
		return nil, err
	}
	page, ok := bytes.CutPrefix(data, []byte(stateHeader))
	entries, err := shardstate.ParseChanges(page)
	if !ok || err != nil {
		return nil, fmt.Errorf("%w: %s is not a page of shard state", ErrCorrupt, o.key())
	}
	return entries, nil
}

func (r *Repository) eachStatePage(ctx context.Context, shard *shardBackup, visit func([]shardstate.Change) error) error {
	for i := range len(shard.State) {
		entries, err := r.readState(ctx, shard.State[stateKind(i)])
		if err == nil {
			err = visit(entries)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Repository) eachStateEntry(ctx context.Context, shard *shardBackup, visit func(shardstate.Change)) error {
	return r.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		for _, c := range entries {
			visit(c)
		}
		return nil
	})
}

// restoreState imports a shard's state. The next parameter is the offset at which the restored records end.
func (w *streamRestorer) restoreState(ctx context.Context, ref admin.ShardRef, shard *shardBackup, next uint64) error {
	if next > shard.Next { // an earlier run of the restore has already finished the shard
		return nil
	}
	state := &stateWriter{table: make(shardTable), send: func(ctx context.Context, page []byte) error {
		_, err := retry(ctx, func(ctx context.Context) (admin.ImportResult, error) { return w.broker.ImportState(ctx, ref, page) })
		return explainRejectedState(err, page)
	}}
	var err error
	switch {
	case !w.later && next == shard.Next:
		err = w.writeEntries(ctx, state, shard, next, func(shardstate.Change) bool { return true })
	case ref.Name.IsCache():
		err = w.rewindCache(ctx, state, shard, next)
	default:
		err = w.rewindStream(ctx, state, shard, next)
	}
	if err != nil {
		return err
	}
	state.table.resetCompaction(shard.Compaction, w.Now())
	return state.finish(ctx)
}

// rewindStream writes the state of a shard whose backup is later than the restore time.
func (w *streamRestorer) rewindStream(ctx context.Context, state *stateWriter, shard *shardBackup, next uint64) error {
	if err := w.writeEarlierIDs(ctx, state, shard, next); err != nil {
		return err
	}
	if err := w.rewindGroups(ctx, state, shard, next); err != nil {
		return err
	}
	err := w.writeEntries(ctx, state, shard, next, func(c shardstate.Change) bool {
		// If no record is restored, the IDs of the removed records can also be later than the restore time.
		return !isGroupEntry(c) && (!c.IsMessageID() || next > shard.First)
	})
	if err != nil {
		return err
	}
	if err := w.rewind(ctx, state, shard, next); err != nil {
		return err
	}
	return w.keepOnlyCopies(ctx, state, shard)
}

// writeEntries writes the selected entries of a backup to a shard whose records end at next.
func (w *streamRestorer) writeEntries(ctx context.Context, state *stateWriter, from *shardBackup, next uint64, selected func(shardstate.Change) bool) error {
	return w.eachStatePage(ctx, from, func(entries []shardstate.Change) error {
		// The ID of a record that is not restored would suppress that record when it is published again.
		entries = slices.DeleteFunc(entries, func(c shardstate.Change) bool { return !selected(c) || c.IsMessageID() && c.Version >= next })
		resetKafkaOffsets(entries, next)
		renewMessageIDs(entries, w.Now())
		if slices.ContainsFunc(entries, isGroupEntry) {
			w.hasGroups.Store(true)
		}
		return state.add(ctx, entries)
	})
}

// stateWriter collects changes into pages. Repeating all changes from the start gives the same state.
type stateWriter struct {
	send func(ctx context.Context, page []byte) error
	page []byte
	// table buffers the TableShard entries. They are sent last, because the broker removes records as soon as it
	// receives a trim.
	table shardTable
}

func (s *stateWriter) add(ctx context.Context, changes []shardstate.Change) error {
	for _, c := range changes {
		if c.Table == shardstate.TableShard {
			s.table.apply(c)
		} else if s.page = shardstate.AppendChanges(s.page, c); len(s.page) >= shardstate.PageBytes {
			if err := s.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *stateWriter) finish(ctx context.Context) error {
	delete(s.table, shardstate.KeySeal) // earlier releases would store it, but the stream starts in its first epoch
	for _, key := range slices.Sorted(maps.Keys(s.table)) {
		s.page = shardstate.AppendChanges(s.page, s.table[key])
	}
	return s.flush(ctx)
}

func (s *stateWriter) flush(ctx context.Context) error {
	page := s.page
	if len(page) == 0 {
		return nil
	}
	s.page = nil // do not reuse the buffer, which a timed-out request may still be reading
	return s.send(ctx, page)
}
