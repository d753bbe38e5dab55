package felixbroker

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"
)

// stateCache stores per-FelixBroker state between reconciles. The state is lost when the operator restarts:
// callers then restart their timers or recover the value from the status.
type stateCache[T any] struct {
	mu  sync.Mutex // guards all; held for no call
	all map[types.UID]T
}

func newStateCache[T any]() *stateCache[T] { return &stateCache[T]{all: map[types.UID]T{}} }

// of is the memory of a FelixBroker. Nobody changes it.
func (m *stateCache[T]) of(broker types.UID) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all[broker]
}

// keep has it be another one.
func (m *stateCache[T]) keep(broker types.UID, memory T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.all[broker] = memory
}

// forget is for a FelixBroker that is no more.
func (m *stateCache[T]) forget(broker types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, broker)
}
