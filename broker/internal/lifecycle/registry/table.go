package registry

import (
	"iter"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/mirrorrole"
)

// Get returns a stream, or nil if there is none.
func (r *Registry) Get(name catalog.Name) *Stream {
	v, _ := r.byName.Load(name)
	s, _ := v.(*Stream)
	return s
}

// ByIncarnation returns a stream, or nil if there is none. Outside a cluster it always returns nil.
func (r *Registry) ByIncarnation(incarnation string) *Stream {
	v, _ := r.byIncarnation.Load(incarnation)
	s, _ := v.(*Stream)
	return s
}

// All yields the streams in no particular order. Periodic loops use a Cursor instead.
func (r *Registry) All() iter.Seq[*Stream] {
	return func(yield func(*Stream) bool) {
		for _, v := range r.byName.Range {
			r.visits.Add(1)
			if s, ok := v.(*Stream); ok && !yield(s) {
				return
			}
		}
	}
}

// List returns the streams ordered by name.
func (r *Registry) List() []*Stream {
	return slices.SortedFunc(r.All(), func(a, b *Stream) int { return compareNames(a.Entry.Spec.Name, b.Entry.Spec.Name) })
}

// Stream implements server.Directory.
func (r *Registry) Stream(name stream.Name) (*stream.Stream, error) {
	if catalog.Name(name).IsCache() {
		return nil, notFound("stream " + name.String())
	}
	return r.Entry(name)
}

// LacksFirstCopy reports whether the standby st is marked as incomplete, or has been deleted since it was looked up.
func (r *Registry) LacksFirstCopy(st *stream.Stream) bool {
	v := r.Get(catalog.Name(st.Name))
	return v == nil || v.Entry.Incarnation != st.Incarnation || v.Entry.Mirror.Reason == mirrorrole.Incomplete
}

func notFound(subject string) error {
	return &stream.Error{Code: wire.CodeNotFound, Retry: wire.RetryAfter, RetryAfter: time.Second, Message: "there is no " + subject}
}

// Entry is like Stream, but also accepts the catalog name of a cache.
func (r *Registry) Entry(name stream.Name) (*stream.Stream, error) {
	v := r.Get(catalog.Name(name))
	switch {
	case v == nil:
		return nil, notFound(catalog.Name(name).Describe())
	case v.serving == nil:
		return nil, v.Rejection
	}
	return v.serving, nil
}

// Generation implements server.Directory. It increases with every change of a stream.
func (r *Registry) Generation() uint64 { return r.generation.Load() }

// Brokers implements server.Directory.
func (r *Registry) Brokers() []wire.Broker {
	if r.cfg.Brokers == nil {
		return nil
	}
	return r.cfg.Brokers()
}

// Watch implements server.Config.Watch.
func (r *Registry) Watch(name stream.Name, changed func(*stream.Stream)) (stop func()) {
	return r.watchers.watch(name, changed)
}

// Status returns the status of the shard that key identifies. Outside a cluster it reports every shard as gone.
func (r *Registry) Status(key route.Key) backend.Status {
	s := r.ByIncarnation(key.Incarnation)
	if s == nil || key.Shard >= s.Entry.Spec.Shards {
		return backend.Status{Route: route.State{Gone: true}}
	}
	return s.backend.Status(int(key.Shard))
}

// Lookup implements route.Table.
func (r *Registry) Lookup(key route.Key) route.State {
	at := r.Status(key).Route
	if at.Local == nil && !at.Gone && r.cfg.Cluster.ShardLost(key) {
		return route.State{Lost: true, Reason: stream.ReasonOwnerUnavailable, Generation: at.Generation}
	}
	if at.Node != "" {
		at.Addr = r.cfg.Cluster.ClientAddr(at.Node)
	}
	return at
}

// Changed implements route.Table.
func (r *Registry) Changed() <-chan struct{} { return r.cfg.Routes.Next() }
