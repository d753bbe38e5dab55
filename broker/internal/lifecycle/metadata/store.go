package metadata

import (
	"context"
	"maps"
	"slices"
	"sync"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/notify"
)

// Store holds the desired state of all streams. It is safe for concurrent use.
type Store interface {
	// Lookup returns a stream's immutable entry, or nil if there is none.
	Lookup(name catalog.Name) *catalog.Entry
	// Changes returns the streams that changed since the previous call, initially all of them,
	// and a channel that the next change closes. Calls must not overlap.
	Changes() (names []catalog.Name, next <-chan struct{})

	// Create adds a stream, or returns the one that an equivalent request created. It fills in
	// the incarnation and the assignments.
	Create(ctx context.Context, cmd catalog.CreateStream) (e *catalog.Entry, created bool, err error)
	// Update changes a stream's settings or owner.
	Update(ctx context.Context, name catalog.Name, change catalog.Change) (*catalog.Entry, error)
	// Delete marks a stream as Deleting, provided that it meets the condition, and waits for its tombstone.
	Delete(ctx context.Context, name catalog.Name, only catalog.Condition) error
	// ReportEnds records the final offsets of sealed shards.
	ReportEnds(ctx context.Context, e *catalog.Entry, ends []catalog.ShardEnd) error
}

// Feed implements Store.Changes for a store that calls Add for each changed stream. The zero value is ready to use.
type Feed struct {
	changed notify.Signal
	mu      sync.Mutex
	names   map[catalog.Name]struct{}
}

// Add records that the named stream has changed.
func (f *Feed) Add(name catalog.Name) {
	f.mu.Lock()
	if f.names == nil {
		f.names = make(map[catalog.Name]struct{})
	}
	f.names[name] = struct{}{}
	f.mu.Unlock()
	f.changed.Notify()
}

// Changes implements Store.
func (f *Feed) Changes() (names []catalog.Name, next <-chan struct{}) {
	next = f.changed.Next()
	f.mu.Lock()
	defer f.mu.Unlock()
	names, f.names = slices.Collect(maps.Keys(f.names)), nil
	return names, next
}
