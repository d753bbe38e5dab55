package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
	"felix.dev/felix/internal/rules/shardplan"
)

// tableRowBytes estimates the memory of a table's entry, without its key and value. An origin takes as much again.
const tableRowBytes = 64

// partialWait is how long a table waits for all shards, before it shows the values that it withholds only because
// publishers disagree about shards. An unavailable shard must not freeze the keys of the others.
const partialWait = 2 * time.Second

var errTableGap = errors.New("records were removed or lost before the table read them")

// tableRecord is a key's new value, or its deletion.
type tableRecord struct {
	key, value string
	deleted    bool
	origin     recordOrigin
}

type recordOrigin struct {
	shard  uint32
	offset uint64
}

// tableRows is a set of keys and values. The zero value is empty.
type tableRows struct {
	values  map[string]string
	origins map[string]recordOrigin // by key; nil unless the rows are held or follow retention
	bytes   int64
	// rowBytes is what a key counts for TableConfig.MaxBytes, without its text.
	rowBytes int
}

func newTableRows(cfg *TableConfig) *tableRows {
	r := &tableRows{values: map[string]string{}, rowBytes: tableRowBytes}
	if cfg.FollowRetention {
		r.origins, r.rowBytes = map[string]recordOrigin{}, 2*tableRowBytes
	}
	return r
}

func newHeldRows() *tableRows {
	return &tableRows{values: map[string]string{}, origins: map[string]recordOrigin{}, rowBytes: tableRowBytes}
}

func (r *tableRows) size(key, value string) int64 { return int64(r.rowBytes + len(key) + len(value)) }

// apply stores or deletes a value, and reports whether that changed anything. It returns false for fits, and changes
// nothing, if the rows would exceed maxBytes.
func (r *tableRows) apply(record tableRecord, maxBytes int64) (changed, fits bool) {
	key := record.key
	old, had := r.values[key]
	bytes := r.bytes
	if had {
		bytes -= r.size(key, old)
	}
	if record.deleted {
		delete(r.values, key)
		delete(r.origins, key)
		r.bytes = bytes
		return had, true
	}
	bytes += r.size(key, record.value)
	if bytes > maxBytes {
		return false, false
	}
	r.values[key], r.bytes = record.value, bytes
	if r.origins != nil {
		r.origins[key] = record.origin
	}
	return !had || old != record.value, true
}

// tableFeed is one subscription of a Table, which begins with a load of all values.
type tableFeed struct {
	table *Table
	sub   *StreamSubscription
	ctx   context.Context // ends with the table, or at a gap
	stop  context.CancelCauseFunc
	load  *tableRows // the values that will replace the table's, or nil once they have
	// held has the values that arrived after an interruption, and that another shard may have replaced or deleted. They
	// become visible when the table is synced again.
	held *tableRows
	// partialAt is when partialWait ends, or zero if it has not begun. partial is set from then until the table is synced.
	partialAt time.Time
	partial   bool

	poller   sync.WaitGroup // pollRetention
	removals chan *removal
	removal  *removal // the removal that is not yet due, or nil
}

func (t *Table) subscribe(ctx context.Context) (_ *tableFeed, err error) {
	f := &tableFeed{table: t, load: newTableRows(&t.cfg), held: newHeldRows(), removals: make(chan *removal)}
	f.ctx, f.stop = context.WithCancelCause(t.lifetime)
	var opened atomic.Bool
	var retried atomic.Pointer[error]
	f.sub, err = t.client.SubscribeAll(ctx, t.stream, StreamConfig{
		SubscribeConfig: SubscribeConfig{
			Start: Earliest(), Keys: t.cfg.Keys, LatestPerKey: true, Interval: t.cfg.Interval, Metadata: true,
			ResumeTimeout: ResumeForever, EndOnRecreated: true,
			OnRetry: func(err error) { retried.Store(&err) },
			OnGap: func(_, _ uint64) {
				if opened.Load() { // another load would lack the same records as this one
					f.stop(errTableGap)
				}
			},
		},
		MaxRankBytes: max(t.cfg.MaxBytes, defaultMaxRankBytes), onSyncChanged: f.syncChanged,
	})
	if opened.Store(true); err != nil {
		if last := retried.Load(); last != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w; the last attempt failed: %s", err, (*last).Error()) // only the end of ctx classifies the error
		}
		f.stop(err)
		return nil, err
	}
	return f, nil
}

func (f *tableFeed) close() {
	f.stop(ErrClosed)
	f.poller.Wait()
	_ = f.sub.Close() // StreamSubscription.Close always returns nil
}

// run follows one feed after another until the table ends.
func (t *Table) run(f *tableFeed) {
	defer close(t.done)
	defer context.AfterFunc(t.client.lifetime, func() { t.end(ErrClosed) })()
	policy, retry := t.client.newRetryPolicy(ResumeForever, 0), backoff.New()
	for err := error(nil); ; f, err = t.subscribe(t.lifetime) {
		if err == nil {
			err = deletedAsNotFound(t.stream, f.follow())
			t.setSynced(false)
			if f.close(); f.load == nil {
				retry.Reset()
			}
		}
		if !isA[*CursorError](err) && !errors.Is(err, ErrStreamRecreated) && !policy.transient(err) {
			t.end(err)
		}
		if t.lifetime.Err() != nil {
			return
		}
		t.client.log.Warn("a table lost its subscription; loading its values again", "stream", t.stream.String(), "error", err)
		if retry.Wait(t.lifetime, retryAfterOf(err)) != nil {
			return
		}
	}
}

// follow applies events until the feed ends.
func (f *tableFeed) follow() error {
	if f.table.cfg.FollowRetention {
		f.poller.Go(f.pollRetention)
	}
	for {
		batch, err := f.nextBatch()
		if err == nil {
			f.applyBatch(batch)
		}
		if f.ctx.Err() != nil {
			return context.Cause(f.ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (f *tableFeed) applyBatch(batch ShardBatch) {
	var holdBelow uint64
	if f.load == nil && !f.table.synced {
		holdBelow = f.replaceableBelow(batch.Shard)
	}
	for i := 0; i < len(batch.Events) && f.ctx.Err() == nil; i++ {
		e := &batch.Events[i]
		if !e.Metadata.Keyed {
			continue
		}
		record := tableRecord{string(e.Metadata.Key), string(e.Payload), e.Metadata.Tombstone(), recordOrigin{batch.Shard, e.Offset}}
		switch {
		case f.load != nil:
			if old := f.table.rows.values[record.key]; old == record.value {
				record.value = old // share its memory
			}
			f.store(f.load, record)
		case e.Offset < holdBelow && !record.deleted:
			f.store(f.held, record)
		default:
			f.store(f.held, tableRecord{key: record.key, deleted: true})
			f.show(record)
		}
	}
}

// replaceableBelow returns the offset below which a shard's values must wait for their successors in other shards.
func (f *tableFeed) replaceableBelow(shard uint32) uint64 {
	l := f.layout()
	if !l.Placement().Spread() || f.partial {
		return l.LastTail(shard)
	}
	if f.partialAt.IsZero() {
		f.partialAt = time.Now().Add(partialWait)
	}
	return shardplan.Open
}

func (f *tableFeed) layout() shardplan.Layout {
	f.sub.mu.Lock()
	defer f.sub.mu.Unlock()
	return f.sub.plan.Layout()
}

func (f *tableFeed) awaitsPartial() bool { return !f.partialAt.IsZero() && !f.partial }

// showPartial shows the held values once partialWait has passed, except those that precede an addition of shards.
func (f *tableFeed) showPartial() {
	if !f.awaitsPartial() || time.Now().Before(f.partialAt) {
		return
	}
	f.partial = true
	l := f.layout()
	for key, value := range f.held.values {
		if at := f.held.origins[key]; at.offset >= l.LastTail(at.shard) && f.ctx.Err() == nil {
			f.store(f.held, tableRecord{key: key, deleted: true})
			f.show(tableRecord{key: key, value: value, origin: at})
		}
	}
}

// store applies a record to rows, and reports whether they have changed. It ends the feed if they exceed their limit.
func (f *tableFeed) store(rows *tableRows, record tableRecord) bool {
	t := f.table
	changed, fits := rows.apply(record, t.cfg.MaxBytes)
	if !fits {
		f.stop(&Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: fmt.Sprintf(
			"the table of stream %s exceeds %d bytes; select fewer keys or raise MaxBytes", t.stream, t.cfg.MaxBytes)})
	}
	return changed
}

// show applies a record to the visible values, and reports the change.
func (f *tableFeed) show(record tableRecord) {
	t := f.table
	t.mu.Lock()
	changed := f.store(&t.rows, record)
	t.mu.Unlock()
	if changed {
		t.report(record.key, record.value, record.deleted)
	}
}

// syncChanged runs on the table's goroutine, between two batches.
func (f *tableFeed) syncChanged(synced bool) {
	if synced && f.ctx.Err() == nil {
		f.showLoaded()
	}
	f.table.setSynced(synced && f.ctx.Err() == nil)
}

// showLoaded makes the values visible that were waiting for the table to be synced.
func (f *tableFeed) showLoaded() {
	if f.load != nil {
		f.table.replace(*f.load)
		f.load = nil
	}
	held := f.held
	f.held, f.partialAt, f.partial = newHeldRows(), time.Time{}, false
	for key, value := range held.values {
		if f.ctx.Err() == nil {
			f.show(tableRecord{key: key, value: value, origin: held.origins[key]})
		}
	}
}

// replace adopts the result of a load, and reports how it differs from the old values.
func (t *Table) replace(rows tableRows) {
	t.mu.Lock()
	old := t.rows
	t.rows = rows
	t.mu.Unlock()
	if t.cfg.OnChange == nil {
		return
	}
	for key := range old.values {
		if _, ok := rows.values[key]; !ok {
			t.report(key, "", true)
		}
	}
	for key, value := range rows.values {
		if before, ok := old.values[key]; !ok || before != value {
			t.report(key, value, false)
		}
	}
}

func (t *Table) report(key, value string, deleted bool) {
	if t.cfg.OnChange == nil || t.lifetime.Err() != nil {
		return
	}
	change := TableChange{Key: key, Deleted: deleted}
	if !deleted {
		change.Value = []byte(value)
	}
	t.cfg.OnChange(change)
}
