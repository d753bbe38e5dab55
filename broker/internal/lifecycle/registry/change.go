package registry

import (
	"cmp"
	"context"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
)

// These timeouts limit how long Create and Update wait for every shard to be served, in a cluster and outside one
// (where a shard may wait for PostgreSQL). After the timeout the call still succeeds, because the change is stored.
const (
	clusterWait  = 10 * time.Second
	databaseWait = 5 * time.Second
)

// runChange runs an administrative operation. A shutdown cancels the operation and waits for it.
func (r *Registry) runChange(ctx context.Context, do func(context.Context) error) error {
	r.changeMu.RLock()
	defer r.changeMu.RUnlock()
	if r.ctx.Err() != nil {
		return ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(r.ctx, func() { cancel(ErrClosed) })
	defer stop()
	return do(ctx)
}

// Create creates a stream and waits a limited time until it is usable. A repeated request returns created == false.
func (r *Registry) Create(ctx context.Context, owner catalog.Owner, spec catalog.StreamSpec, requestID string) (s *Stream, created bool, err error) {
	return r.CreateFrom(ctx, catalog.CreateStream{Spec: spec, Owner: owner, RequestID: requestID})
}

// CreateFrom is like Create, but takes a whole catalog command and so supports all of its options.
func (r *Registry) CreateFrom(ctx context.Context, cmd catalog.CreateStream) (s *Stream, created bool, err error) {
	spec := cmd.Spec.Normalized()
	cmd.Spec, cmd.Routed = spec, cmd.Origin == nil && spec.CanSeal() && r.SealsEpochs()
	if err := spec.Validate(); err != nil {
		return nil, false, err
	}
	if r.cfg.DiskFull() && r.cfg.Store.Lookup(spec.Name) == nil {
		return nil, false, &catalog.WriteError{Path: "stream " + spec.Name.String(), Err: datadir.ErrFull}
	}
	if b := r.cfg.Backends[spec.Durability]; b != nil { // without a backend, Store.Create rejects the stream
		if err := b.Validate(&spec); err != nil {
			return nil, false, &catalog.InvalidError{Name: spec.Name, Err: err}
		}
	}
	if r.cfg.Store.Lookup(spec.Name) == nil {
		if err := r.admitShards(spec.Shards); err != nil {
			return nil, false, err
		}
	}
	err = r.runChange(ctx, func(ctx context.Context) (err error) {
		var e *catalog.Entry
		if e, created, err = r.cfg.Store.Create(ctx, cmd); err == nil {
			s, err = r.awaitChange(ctx, e)
		}
		return err
	})
	return s, created, err
}

// Update changes a stream's settings or owner, and waits a limited time until the change is in effect.
func (r *Registry) Update(ctx context.Context, name catalog.Name, change catalog.Change) (s *Stream, err error) {
	if err := r.admitChange(r.cfg.Store.Lookup(name), &change); err != nil {
		return nil, err
	}
	err = r.runChange(ctx, func(ctx context.Context) error {
		e, err := r.cfg.Store.Update(ctx, name, change)
		if err == nil {
			s, err = r.awaitChange(ctx, e)
		}
		return err
	})
	return s, err
}

// admitChange returns an error if a change adds shards that do not fit in memory. Both parameters may be nil.
func (r *Registry) admitChange(e *catalog.Entry, change *catalog.Change) error {
	if e == nil || change == nil || change.Shards == nil || *change.Shards <= e.Spec.Shards || *change.Shards > catalog.MaxShards {
		return nil
	}
	return r.admitShards(*change.Shards - e.Spec.Shards)
}

// SealsEpochs reports whether this broker has finalized a format version with sealed epochs.
func (r *Registry) SealsEpochs() bool { return r.cfg.SealsEpochs != nil && r.cfg.SealsEpochs() }

// Step changes the epochs of e's stream if it meets the condition. It does not wait for the change to take effect.
func (r *Registry) Step(ctx context.Context, e *catalog.Entry, only catalog.Condition, step catalog.EpochStep) error {
	if err := r.admitChange(e, step.Adding); err != nil {
		return err
	}
	only.Incarnation = cmp.Or(only.Incarnation, e.Incarnation)
	return r.runChange(ctx, func(ctx context.Context) error {
		_, err := r.cfg.Store.Update(ctx, e.Spec.Name, catalog.Change{Step: &step, If: only})
		if err == nil && r.cfg.Cluster == nil { // readers of a standalone broker never wait for its catalog
			_ = r.Reconcile(ctx, e.Spec.Name) // the queue retries a failed reconcile
		}
		return err
	})
}

// Delete deletes a stream if it meets the condition. Its data is removed once its subscribers have finished, or after
// deleteGrace.
func (r *Registry) Delete(ctx context.Context, name catalog.Name, only catalog.Condition) error {
	return r.runChange(ctx, func(ctx context.Context) error {
		if err := r.checkDelete(ctx, name, only); err != nil {
			return err
		}
		err := r.cfg.Store.Delete(ctx, name, only)
		if r.Get(name) != nil && (err == nil || r.cfg.Cluster == nil) {
			// Remove the stream, or serve it again if the deletion failed. The queue retries a failed reconcile.
			_ = r.Reconcile(ctx, name)
		}
		return err
	})
}

// checkDelete asks the stream's backend whether a deletion may begin. The store reports a missing or different stream.
func (r *Registry) checkDelete(ctx context.Context, name catalog.Name, only catalog.Condition) error {
	if s := r.Get(name); s != nil && !s.Entry.Deleting && only.Holds(s.Entry) == nil {
		if checker, ok := s.backend.(backend.DeleteChecker); ok {
			return checker.CheckDelete(ctx)
		}
	}
	return nil
}

// awaitChange waits for a stored change to take effect. Outside a cluster it returns the error of the reconcile. In a
// cluster, a committed change succeeds even if this broker is behind.
func (r *Registry) awaitChange(ctx context.Context, e *catalog.Entry) (*Stream, error) {
	name, limit := e.Spec.Name, clusterWait
	if r.cfg.Cluster == nil {
		if err := r.Reconcile(ctx, name); err != nil {
			return nil, err
		}
		limit = databaseWait
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if r.cfg.Cluster != nil {
		_ = r.Reconcile(ctx, name) // the queue retries a failed reconcile
		defer r.cfg.Cluster.Propagate(ctx)
	}
	for {
		changed := r.Changed()
		s := r.Get(name)
		if s == nil || s.Entry.Incarnation != e.Incarnation {
			// The stream was already deleted, or this broker is still joining the cluster.
			return &Stream{Entry: e}, nil
		}
		if s.routable() {
			return s, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return s, nil
		}
	}
}

// Stored returns a stream's entry in the metadata store, which can be newer than the served one, or nil if there is none.
func (r *Registry) Stored(name catalog.Name) *catalog.Entry { return r.cfg.Store.Lookup(name) }

// FirstOffset returns the offset at which shard 0 of a stream begins or would begin. It returns 0 on a relay.
func (r *Registry) FirstOffset(name catalog.Name) uint64 {
	if store, ok := r.cfg.Store.(interface{ State() *catalog.State }); ok {
		return store.State().FirstOffset(name)
	}
	return 0
}
