package felixbroker

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"
)

// stateCache stores per-FelixBroker state between reconciles. The state is lost when the operator restarts:
// callers then restart their timers or recover the value from the status.
type stateCache[T any] struct {
	mu      sync.Mutex // guards entries; not held during I/O
	entries map[types.UID]T
}

func newStateCache[T any]() *stateCache[T] { return &stateCache[T]{entries: map[types.UID]T{}} }

// get returns the state of a FelixBroker, or the zero value. It does not copy the maps and slices in the state.
func (m *stateCache[T]) get(broker types.UID) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[broker]
}

func (m *stateCache[T]) set(broker types.UID, state T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.entries[broker] = state
}

func (m *stateCache[T]) forget(broker types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, broker)
}
