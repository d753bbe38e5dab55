package main

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
)

var errNotReady = errors.New("informer caches have not synced, or the operator is shutting down")

// readiness knows whether the process has read what it watches.
type readiness struct{ ready atomic.Bool }

// Start is called by the manager once its caches are filled, and ends with ctx.
func (r *readiness) Start(ctx context.Context) error {
	r.ready.Store(true)
	<-ctx.Done()
	r.ready.Store(false)
	return nil
}

// NeedLeaderElection has the manager start this without the lease.
func (*readiness) NeedLeaderElection() bool { return false }

// Check is what /readyz asks.
func (r *readiness) Check(*http.Request) error {
	if !r.ready.Load() {
		return errNotReady
	}
	return nil
}
