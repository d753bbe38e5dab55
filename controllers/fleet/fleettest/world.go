package fleettest

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/controllers/fleet"
)

// World is a fleet.Dialer with a simulated cluster for each FelixBroker. It is safe for concurrent use.
type World struct {
	mu          sync.Mutex // guards the maps; not held while calling a Sim
	sims        map[types.NamespacedName]*Sim
	lastTargets map[types.NamespacedName]fleet.Target
}

var _ fleet.Dialer = (*World)(nil)

// NewWorld returns a World without clusters.
func NewWorld() *World {
	return &World{sims: map[types.NamespacedName]*Sim{}, lastTargets: map[types.NamespacedName]fleet.Target{}}
}

// Sim returns the cluster of a FelixBroker, creating an empty one if necessary.
func (w *World) Sim(broker types.NamespacedName) *Sim {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.sims[broker]
	if s == nil {
		s = newSim(broker)
		w.sims[broker] = s
	}
	return s
}

// Dial returns the cluster of a FelixBroker. It validates target as a Fleet does.
func (w *World) Dial(_ context.Context, target fleet.Target) (fleet.Cluster, error) {
	if err := target.Validate(); err != nil {
		return nil, fmt.Errorf("fleettest: brokers of %s: %w", target.Broker, err)
	}
	s := w.Sim(target.Broker)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastTargets[target.Broker] = target
	return s, nil
}

// Dialed returns the last target with which a FelixBroker was dialed, and false if there is none.
func (w *World) Dialed(broker types.NamespacedName) (fleet.Target, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, ok := w.lastTargets[broker]
	return t, ok
}
