package client

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// DefaultTableBytes is the default of TableConfig.MaxBytes.
const DefaultTableBytes = 256 << 20

// TableConfig configures a Table. The zero value selects every key.
type TableConfig struct {
	// Keys selects the table's keys.
	Keys KeyFilter
	// Interval, if set, limits the updates of each key to about one in each such period. It is at most an hour.
	Interval time.Duration
	// FollowRetention deletes a key a few seconds after retention or a trim has removed its last record, so that the table
	// equals a new one. The table then requests the oldest offset of each shard every 2 s.
	FollowRetention bool
	// MaxBytes limits the sum of the keys, the values and 64 bytes for each key, or 128 with FollowRetention. A table that
	// exceeds it ends with the code limit_exceeded. During a rebuild, the limit applies to the old and the new values
	// separately. Defaults to 256 MiB.
	MaxBytes int64
	// OnChange, if set, is called for each key of the first load, and then whenever a key's value has changed. Calls do
	// not overlap, and can begin before OpenTable returns. A slow callback skips intermediate values. It can call the
	// table's methods, except WaitSynced and Close.
	OnChange func(TableChange)
}

// TableChange is a key's new value, or its deletion.
type TableChange struct {
	Key string
	// Value is nil if Deleted is set. The callback owns it.
	Value   []byte
	Deleted bool
}

// Table is a copy in memory of the current value of each key of a stream. A tombstone deletes its key, and records without
// a key are ignored. It is safe for concurrent use.
//
// A table resumes after any interruption. If it may have missed a change, or if the stream was recreated or restored, it
// loads all values again and then applies the differences. Until then it keeps the old values, and Synced is false. The
// same applies while the stream is deleted. Without TableConfig.FollowRetention, keys whose records retention has removed
// remain until such a rebuild.
type Table struct {
	client   *Client
	stream   Stream
	cfg      TableConfig
	lifetime context.Context // its cause is the error that ended the table
	end      context.CancelCauseFunc
	done     chan struct{} // closed when the table's goroutine has returned

	// mu guards the fields below. Only the table's goroutine changes them.
	mu     sync.RWMutex
	rows   tableRows
	synced bool
	// becameSynced is closed while synced is set.
	becameSynced chan struct{}
}

// OpenTable subscribes to a stream, and loads its current values in the background. The table is empty until that load is
// complete; see Table.WaitSynced. OpenTable returns an error if the stream does not exist or the broker rejects the
// subscription, and retries other failures until ctx ends. The context does not limit the table's lifetime.
func (c *Client) OpenTable(ctx context.Context, s Stream, cfg TableConfig) (*Table, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	if cfg.MaxBytes < 0 {
		return nil, invalidRequest("open a table: MaxBytes is negative")
	}
	if _, err := c.Shards(ctx, s); codeOf(err) == wire.CodeNotFound { // the subscription would wait for the stream to appear
		return nil, err
	}
	cfg.MaxBytes = cmp.Or(cfg.MaxBytes, DefaultTableBytes)
	t := &Table{client: c, stream: s, cfg: cfg, done: make(chan struct{}), becameSynced: make(chan struct{})}
	t.lifetime, t.end = context.WithCancelCause(context.Background())
	first, err := t.subscribe(ctx)
	if err != nil {
		t.end(err)
		return nil, err
	}
	if !c.goBackground(func() { t.run(first) }) {
		t.end(ErrClosed)
		first.close()
		return nil, ErrClosed
	}
	return t, nil
}

// Get returns a copy of a key's value, and reports whether the table has the key.
func (t *Table) Get(key string) ([]byte, bool) {
	t.mu.RLock()
	value, ok := t.rows.values[key]
	t.mu.RUnlock()
	if !ok {
		return nil, false
	}
	return []byte(value), true
}

// All yields copies of the keys and values that the table has when the iteration begins, in no particular order.
func (t *Table) All() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		t.mu.RLock()
		values := maps.Clone(t.rows.values)
		t.mu.RUnlock()
		for key, value := range values {
			if !yield(key, []byte(value)) {
				return
			}
		}
	}
}

// Len returns the number of keys.
func (t *Table) Len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.rows.values)
}

// Synced reports whether the table has loaded the current values and follows their changes. It is false from when the
// client notices an interruption until the table has caught up, during a rebuild, and after the table has ended.
func (t *Table) Synced() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.synced && t.lifetime.Err() == nil
}

// WaitSynced blocks until Synced is true, by which time OnChange has reported the loaded values. It returns Err if the
// table has ended, or the error of ctx.
func (t *Table) WaitSynced(ctx context.Context) error {
	t.mu.RLock()
	synced := t.becameSynced
	t.mu.RUnlock()
	select {
	case <-synced:
	case <-t.lifetime.Done():
	case <-ctx.Done():
		return cmp.Or(t.Err(), ctx.Err())
	}
	return t.Err()
}

// Done returns a channel that is closed when the table ends.
func (t *Table) Done() <-chan struct{} { return t.lifetime.Done() }

// Err returns the error that ended the table, or nil if it is running. It is ErrClosed after Close or Client.Close.
// Otherwise it is permanent, such as a missing permission. An ended table keeps its last values.
func (t *Table) Err() error { return context.Cause(t.lifetime) }

// Close ends the table, waits for a running OnChange, and always returns nil.
func (t *Table) Close() error {
	t.end(ErrClosed)
	<-t.done
	return nil
}

func (t *Table) setSynced(synced bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case synced == t.synced:
	case synced:
		close(t.becameSynced)
	default:
		t.becameSynced = make(chan struct{})
	}
	t.synced = synced
}
