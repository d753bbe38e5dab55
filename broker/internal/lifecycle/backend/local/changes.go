package local

import (
	"sync"

	"felix.dev/felix/internal/format/shardstate"
)

const (
	// maxTrackedBytes limits the keys that a changeTracker remembers. Beyond the limit, it stops tracking.
	maxTrackedBytes = 32 << 20
	// trackedKeyOverhead approximates the memory of a tracked key beyond its bytes.
	trackedKeyOverhead = 48
)

// changeTracker records which keys of a shard's state change during a move, so that the destination can copy the state
// before the handover and then fetch only those keys.
type changeTracker struct {
	mu     sync.Mutex
	latest *shardstate.State     // the state after the last durable commit
	keys   map[stateKey]struct{} // keys changed since take last returned them; nil unless tracking
	bytes  int
}

type stateKey struct {
	table shardstate.Table
	key   string
}

// StateChanges is a page of the keys that have changed, with their current values.
type StateChanges struct {
	// Encoded is in the format of shardstate.AppendChanges.
	Encoded []byte
	// More reports that further keys have changed.
	More bool
	// State is the state that results once all pages have been applied.
	State *shardstate.State
}

func (t *changeTracker) record(state *shardstate.State, changes []shardstate.Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest = state
	for i := 0; t.keys != nil && i < len(changes); i++ {
		k := stateKey{changes[i].Table, changes[i].Key}
		if _, known := t.keys[k]; known {
			continue
		}
		t.keys[k] = struct{}{}
		if t.bytes += len(k.key) + trackedKeyOverhead; t.bytes > maxTrackedBytes {
			t.keys = nil
		}
	}
}

func (t *changeTracker) start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keys, t.bytes = make(map[stateKey]struct{}), 0
}

func (t *changeTracker) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keys = nil
}

func (t *changeTracker) state() *shardstate.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.latest
}

func (t *changeTracker) take(maxBytes int) (page StateChanges, tracking bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range t.keys {
		if len(page.Encoded) >= maxBytes {
			break
		}
		entry, exists := t.latest.Get(k.table, k.key)
		page.Encoded = shardstate.AppendChanges(page.Encoded, shardstate.Change{Table: k.table, Key: k.key, Entry: entry, Deleted: !exists})
		delete(t.keys, k)
		t.bytes -= len(k.key) + trackedKeyOverhead
	}
	page.More, page.State = len(t.keys) > 0, t.latest
	return page, t.keys != nil
}

// TrackChanges starts recording the keys that change in the shard's state. It forgets the keys recorded so far.
func (k *Shard) TrackChanges() { k.changes.start() }

// TakeChanges removes about maxBytes of recorded changes and returns them. It returns false if the shard does not track
// changes, or has dropped some.
func (k *Shard) TakeChanges(maxBytes int) (StateChanges, bool) {
	page, tracking := k.changes.take(maxBytes)
	page.State = k.stateToCopy(page.State)
	return page, tracking
}

// StateToCopy returns the state that a destination copies. It includes every change made before TrackChanges.
func (k *Shard) StateToCopy() *shardstate.State { return k.stateToCopy(k.changes.state()) }

// stateToCopy returns latest, which can be ahead of the committed state, unless the shard has stopped writing.
func (k *Shard) stateToCopy(latest *shardstate.State) *shardstate.State {
	if k.fenced.Load() {
		return k.Tables()
	}
	return latest
}
