package registry

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// deleteGrace is the time that the subscribers of a deleted stream have to read its remaining records.
const deleteGrace = 30 * time.Second

var errDeleting = &stream.Error{
	Code: wire.CodeNotFound, Retry: wire.RetryAfter, RetryAfter: time.Second, Message: "the stream is being deleted",
}

var errRestoring = &stream.Error{
	Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: stream.ReasonNotReady,
	Message: "the restore of the stream is incomplete; if 'felix backup restore' was interrupted, repeat it or delete the stream",
}

// reconcile opens, updates, seals or removes one stream so that it matches its entry in the metadata store.
func (r *Registry) reconcile(name catalog.Name) error {
	defer r.cfg.Changes.Note(stream.Name(name))
	desired, current := r.cfg.Store.Lookup(name), r.Get(name)
	if current != nil && (desired == nil || desired.Incarnation != current.Entry.Incarnation) {
		r.remove(current)
		current = nil
	}
	if desired == nil {
		return nil
	}
	next := &Stream{Entry: desired}
	if current != nil {
		next.backend, next.serving = current.backend, current.serving
		logLayoutChange(r.cfg.Log, current.Entry, desired)
	} else {
		next.backend = r.cfg.Backends[desired.Spec.Durability].Open(desired)
	}
	switch {
	case desired.Deleting:
		next.serving, next.Rejection = nil, errDeleting
		r.publish(current, next)
		return r.seal(next)
	case desired.Restore.Pending:
		next.serving, next.Rejection = nil, errRestoring
		defer r.publish(current, next)
		return next.backend.Configure(r.ctx, desired)
	case r.cfg.Cluster != nil:
		// The forwarder queues publishes until a shard is ready, so the stream can be served before Configure finishes.
		next.setHandles(r.forwardedHandles(desired))
		r.publish(current, next)
		defer r.cfg.Routes.Notify()
		return next.backend.Configure(r.ctx, desired)
	}
	err := next.backend.Configure(r.ctx, desired)
	next.serveDirectly(err)
	r.publish(current, next)
	return err
}

func (r *Registry) forwardedHandles(e *catalog.Entry) []stream.Place {
	handles := make([]stream.Place, e.Spec.Shards)
	for i := range handles {
		handles[i] = r.cfg.Cluster.Forwarder().Place(backend.Key(e, i))
	}
	return handles
}

// seal reports the final offsets of a stream that is being deleted. A shard that fails to
// open does not prevent the deletion.
func (r *Registry) seal(s *Stream) error {
	openErr := s.backend.Configure(r.ctx, s.Entry)
	ends, err := s.backend.Seal(r.ctx, s.Entry)
	if len(ends) > 0 {
		ctx, cancel := context.WithTimeout(r.ctx, backend.OperationTimeout)
		defer cancel()
		err = errors.Join(err, r.cfg.Store.ReportEnds(ctx, s.Entry, ends))
	}
	return errors.Join(openErr, err)
}

func (r *Registry) publish(previous, next *Stream) {
	if r.cfg.Cluster != nil {
		r.byIncarnation.Store(next.Entry.Incarnation, next)
	}
	name := next.Entry.Spec.Name
	if name.IsCache() {
		r.caches.Store(name, next)
	}
	if len(next.Entry.ShardHistory) > 0 {
		r.grown.Store(name, next)
	}
	if next.Entry.Spec.Compression == catalog.CompressionZstd {
		r.compressed.Store(name, nil)
	} else {
		r.compressed.Delete(name)
	}
	r.byName.Store(name, next)
	if previous == nil {
		r.names.add(name)
	}
	r.cfg.Changes.Note(stream.Name(name)) // the reconcile may yet wait for a disk
	if previous == nil || previous.serving != next.serving || previous.Entry != next.Entry {
		r.generation.Add(1)
	}
	r.watchers.notifyReplaced(previous, next)
	r.cfg.Routes.Notify()
}

// remove stops serving a stream and deletes it in the background, so that its name can be reused immediately.
func (r *Registry) remove(s *Stream) {
	e := s.Entry
	r.caches.Delete(e.Spec.Name)
	r.grown.Delete(e.Spec.Name)
	r.compressed.Delete(e.Spec.Name)
	r.byName.Delete(e.Spec.Name)
	r.names.remove(e.Spec.Name)
	r.cfg.Changes.Note(stream.Name(e.Spec.Name))
	r.generation.Add(1)
	if r.cfg.Cluster != nil {
		r.byIncarnation.Delete(e.Incarnation)
		for i := range e.Places {
			r.cfg.Cluster.Forwarder().Remove(backend.Key(e, i))
		}
	}
	r.cfg.Routes.Notify()
	r.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, deleteGrace)
		defer cancel()
		if err := s.backend.Delete(ctx); err != nil {
			r.cfg.Log.Warn("failed to remove data of a deleted stream; retrying at the next start", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
		}
	})
}
