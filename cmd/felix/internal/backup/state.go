package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/shardstate"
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

// copyState stores a snapshot of the shard's state, and the records up to that snapshot.
func (w *shardCopy) copyState(ctx context.Context) error {
	pages, end, err := w.uploadState(ctx)
	for range maxRestarts {
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeConflict {
			break
		}
		pages, end, err = w.uploadState(ctx) // a leader change invalidated the snapshot, so take a new one
	}
	if err != nil {
		return err
	}
	if end < w.result.Next {
		return fmt.Errorf("the log changed during the backup and now ends at offset %d", end)
	}
	for w.result.Next < end {
		p, err := w.readPage(ctx, w.result.Next)
		if err != nil {
			return err
		}
		if first := min(p.oldest, end); first > w.result.Next { // the broker has since removed the records copied so far
			w.result, w.buf = shardBackup{First: first, Next: first}, w.buf[:0]
		} else if err := w.appendRecords(ctx, slices.DeleteFunc(p.records, func(r seglog.Record) bool { return r.Base >= end })); err != nil {
			return err
		}
	}
	w.result.State = pages
	return w.flush(ctx)
}

func (w *shardCopy) uploadState(ctx context.Context) (pages map[string]object, end uint64, _ error) {
	pages = make(map[string]object)
	for cursor := ""; ; {
		p, err := retry(ctx, func(ctx context.Context) (admin.StatePage, error) { return w.broker.ReadState(ctx, w.ref, cursor) })
		if err != nil {
			return nil, 0, err
		}
		o, err := w.upload(ctx, append([]byte(stateHeader), p.Entries...))
		pages[stateKind(len(pages))] = o
		if cursor = p.Cursor; err != nil || cursor == "" {
			return pages, p.NextOffset, err
		}
	}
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

// restoreState imports a shard's state. The next parameter is the offset at which the restored records end.
func (w *streamRestorer) restoreState(ctx context.Context, ref admin.ShardRef, shard *shardBackup, next uint64) error {
	// There is no state to import, or an earlier run of the restore has already finished the shard.
	if len(shard.State) == 0 || next > shard.Next {
		return nil
	}
	state := &stateImport{broker: w.broker, ref: ref, table: make(shardTable)}
	err := w.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		resetKafkaOffsets(entries, next)
		return state.add(ctx, slices.DeleteFunc(entries, func(c shardstate.Change) bool {
			// The ID of a record that is not restored would suppress that record when it is published again.
			return shard.isRewound(c) || c.IsMessageID() && c.Version >= next
		}))
	})
	if err == nil && shard.groupsFrom != nil {
		err = w.eachStatePage(ctx, shard.groupsFrom, func(entries []shardstate.Change) error {
			return state.add(ctx, slices.DeleteFunc(entries, func(c shardstate.Change) bool { return !shard.isRewound(c) }))
		})
	}
	if err == nil {
		err = state.add(ctx, shard.restartedGroups)
	}
	if err != nil {
		return err
	}
	if err := w.rewind(ctx, state, shard, next); err != nil {
		return err
	}
	return state.finish(ctx)
}

// stateImport sends changes to a shard in pages. Repeating all changes from the start gives the same state.
type stateImport struct {
	broker Broker
	ref    admin.ShardRef
	page   []byte
	// table buffers the TableShard entries. They are sent last, because the broker removes records as soon as it
	// receives a trim.
	table shardTable
}

func (s *stateImport) add(ctx context.Context, changes []shardstate.Change) error {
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

func (s *stateImport) finish(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(s.table)) {
		s.page = shardstate.AppendChanges(s.page, s.table[key])
	}
	return s.flush(ctx)
}

func (s *stateImport) flush(ctx context.Context) error {
	page := s.page
	s.page = nil // do not reuse the buffer, which a timed-out request may still be reading
	_, err := retry(ctx, func(ctx context.Context) (admin.ImportResult, error) { return s.broker.ImportState(ctx, s.ref, page) })
	return explainRejectedState(err, page)
}
