package main

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
)

var errNotReady = errors.New("informer caches have not synced, or the operator is shutting down")

// readiness reports whether the informer caches have synced.
type readiness struct{ ready atomic.Bool }

// Start marks the process ready until ctx is cancelled. The manager calls it after its caches have synced.
func (r *readiness) Start(ctx context.Context) error {
	r.ready.Store(true)
	<-ctx.Done()
	r.ready.Store(false)
	return nil
}

// NeedLeaderElection returns false, so that a standby replica also becomes ready.
func (*readiness) NeedLeaderElection() bool { return false }

// Check implements /readyz. It fails until the informer caches have synced, and again during shutdown.
func (r *readiness) Check(*http.Request) error {
	if !r.ready.Load() {
		return errNotReady
	}
	return nil
}
