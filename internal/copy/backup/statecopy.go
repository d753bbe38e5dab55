package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/shardstate"
)

var errNoUndo = errors.New("a commit cannot be undone")

// stateUpload stores changes to a shard's state as objects.
type stateUpload struct {
	stateWriter

	pages []object
	next  uint64 // the offset at which the snapshot was taken
}

func (w *shardCopy) newStateUpload() *stateUpload {
	u := new(stateUpload)
	u.table = make(shardTable)
	u.send = func(ctx context.Context, page []byte) error {
		o, err := w.upload(ctx, append([]byte(stateHeader), page...))
		u.pages = append(u.pages, o)
		return err
	}
	return u
}

// close stores the remaining changes and returns all pages. The first page has the shard table.
func (u *stateUpload) close(ctx context.Context) ([]object, error) {
	if len(u.pages) == 0 || len(u.table) == 0 {
		err := u.finish(ctx)
		return u.pages, err
	}
	if err := u.flush(ctx); err != nil {
		return nil, err
	}
	n := len(u.pages)
	err := u.finish(ctx)
	return slices.Concat(u.pages[n:], u.pages[:n]), err
}

func (w *shardCopy) readStatePage(ctx context.Context, cursor string) (admin.StatePage, []shardstate.Change, error) {
	p, err := retry(ctx, func(ctx context.Context) (admin.StatePage, error) { return w.broker.ReadState(ctx, w.ref, cursor) })
	if err != nil {
		return p, nil, err
	}
	if p.NextOffset < w.result.Next {
		return p, nil, fmt.Errorf("the log changed during the backup and now ends at offset %d", p.NextOffset)
	}
	w.mark = p.NextOffset
	entries, err := shardstate.ParseChanges(p.Entries)
	if err != nil {
		err = fmt.Errorf("decode the shard's state, which requires a felix command as new as the broker: %w", err)
	}
	return p, entries, err
}

// snapshot starts an upload with the shard's current state, except for the entries that omit selects.
func (w *shardCopy) snapshot(ctx context.Context, omit func(shardstate.Change) bool) (*stateUpload, error) {
	u := w.newStateUpload()
	for cursor, restarts := "", 0; ; {
		p, entries, err := w.readStatePage(ctx, cursor)
		if e, ok := errors.AsType[*admin.Error](err); ok && e.Code == admin.CodeConflict && restarts < maxRestarts {
			u, cursor, restarts = w.newStateUpload(), "", restarts+1 // a leader change invalidated the snapshot
			continue
		}
		if err == nil {
			err = u.add(ctx, slices.DeleteFunc(entries, omit))
		}
		if cursor, u.next = p.Cursor, p.NextOffset; err != nil || cursor == "" {
			return u, err
		}
	}
}

// currentShardTable reads the shard table, and leaves no snapshot in the broker's memory.
func (w *shardCopy) currentShardTable(ctx context.Context) (shardTable, error) {
	_, entries, err := w.readStatePage(ctx, admin.CursorFirstPage)
	if !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		return shardTableOf(entries), err
	}
	// Earlier releases retain a snapshot until its last page is read.
	u, err := w.snapshot(ctx, func(c shardstate.Change) bool { return c.Table != shardstate.TableShard })
	return shardTableOf(slices.Collect(maps.Values(u.table))), err
}

// copyGroups stores the progress of the shard's native and Kafka groups.
func (w *shardCopy) copyGroups(ctx context.Context) error {
	if w.ref.Name.IsCache() {
		return nil
	}
	u, err := w.snapshot(ctx, func(c shardstate.Change) bool { return !isGroupEntry(c) })
	if err == nil {
		w.groups, err = u.close(ctx)
	}
	return err
}

// copyWithSnapshot stores the shard's current state, apart from its groups, and the records up to that state.
func (w *shardCopy) copyWithSnapshot(ctx context.Context) error {
	for range maxRestarts {
		u, err := w.snapshot(ctx, isGroupEntry)
		if err != nil {
			return err
		}
		if err := w.copyTo(ctx, u.next); err != nil {
			return err
		}
		if w.result.isComplete() {
			return w.appendState(ctx, u)
		}
	}
	return errBehindCompaction
}

var errBehindCompaction = errors.New("compaction removes records faster than the backup copies them; raise the minimum lag or use --exclude")

// appendState closes an upload, and adds its pages and those of the groups to the result.
func (w *shardCopy) appendState(ctx context.Context, u *stateUpload) error {
	pages, err := u.close(ctx)
	if w.result.State == nil {
		w.result.State = make(map[string]object)
	}
	for _, o := range slices.Concat(pages, w.groups) {
		w.result.State[stateKind(len(w.result.State))] = o
	}
	return err
}

// copyState stores the state that the shard had at the end of the copied records.
func (w *shardCopy) copyState(ctx context.Context) error {
	if w.ref.Name.IsCache() {
		return w.advanceCache(ctx)
	}
	if !w.hasState {
		return nil
	}
	cut := w.result.Next
	u, err := w.snapshot(ctx, func(c shardstate.Change) bool { return isGroupEntry(c) || c.IsMessageID() && c.Version >= cut })
	if err != nil {
		return err
	}
	switch err := w.undoCommits(ctx, u); {
	case errors.Is(err, errNoUndo):
		w.notice(ctx, "ends later than the backup's point in time, because a commit during the backup replaced too much state or has expired")
		return w.copyWithSnapshot(ctx)
	case err != nil:
		return err
	}
	u.table.undoTrims(cut, w.tableAtMark)
	return w.appendState(ctx, u)
}

// undoCommits reverts the commits in a snapshot that follow the copied records. It reads them oldest first, so the first
// commit that changes a key has the value to restore. It returns errNoUndo if a commit or its undo data is missing.
func (w *shardCopy) undoCommits(ctx context.Context, u *stateUpload) error {
	cut := w.result.Next
	last, exists := u.table.commitAtOrAfter(cut)
	if !exists {
		return nil
	}
	reverted, covered := make(map[string]bool), cut // all commits from cut up to covered are reverted
	for from := cut; from <= last; {
		p, err := w.readPage(ctx, from)
		if err != nil {
			return err
		}
		if len(p.records) == 0 {
			break
		}
		undo, err := undoByOffset(p.records)
		if err != nil {
			return err
		}
		for _, offset := range slices.Sorted(maps.Keys(undo)) {
			if offset > last {
				break
			}
			changes, err := firstReverts(undo[offset], covered, reverted)
			if err == nil {
				err = u.add(ctx, changes)
			}
			if err != nil {
				return err
			}
			covered = offset + 1
		}
		from = p.records[len(p.records)-1].Next()
	}
	if covered <= last {
		return errNoUndo
	}
	return nil
}

// firstReverts returns the changes in a commit's undo data for the keys that are not in reverted, and adds those keys.
// It returns errNoUndo unless the preceding commit is below covered.
func firstReverts(undo []byte, covered uint64, reverted map[string]bool) (first []shardstate.Change, _ error) {
	changes, err := shardstate.ParseChanges(undo)
	for _, c := range slices.Backward(changes) {
		if c.Table == shardstate.TableShard && c.Key == shardstate.KeyCommit && !c.Deleted && c.Version >= covered {
			return nil, errNoUndo
		}
		if key := c.Table.String() + "/" + c.Key; !reverted[key] {
			reverted[key], first = true, append(first, c)
		}
	}
	return first, err
}
