package sharedcall

import (
	"context"
	"sync/atomic"
)

// Group runs one call at a time.
type Group struct {
	started   atomic.Uint64 // number of calls so far
	running   chan struct{} // semaphore that guards succeeded
	succeeded uint64        // number of the last successful call
}

// New returns an idle Group.
func New() *Group { return &Group{running: make(chan struct{}, 1)} }

// Do returns nil once a call that began after Do was entered has succeeded. Otherwise it returns the error of its own
// call, or ctx.Err() if ctx ends while it waits. All callers must pass equivalent functions.
func (g *Group) Do(ctx context.Context, call func(context.Context) error) error {
	arrived := g.started.Load()
	select {
	case g.running <- struct{}{}:
		defer func() { <-g.running }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if g.succeeded > arrived {
		return nil
	}
	number := g.started.Add(1)
	if err := call(ctx); err != nil {
		return err
	}
	g.succeeded = number
	return nil
}
