package registry

import (
	"iter"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// ExistingIn is like Existing for one namespace. It yields the streams in name order, and visits no other namespace.
func (r *Registry) ExistingIn(tenant, namespace string) iter.Seq[*stream.Stream] {
	return func(yield func(*stream.Stream) bool) {
		for name := range r.Names(false, catalog.Name{Tenant: tenant, Namespace: namespace}) {
			if name.Tenant != tenant || name.Namespace != namespace {
				return
			}
			if st := r.ExistingNamed(stream.Name(name)); st != nil && !yield(st) {
				return
			}
		}
	}
}

// ExistingNamed returns the stream that Existing yields for a name, or nil if there is none.
func (r *Registry) ExistingNamed(name stream.Name) *stream.Stream {
	if s := r.Get(catalog.Name(name)); s != nil {
		return s.existing()
	}
	return nil
}

// existing returns nil for a cache, and for a stream that is being deleted.
func (s *Stream) existing() *stream.Stream {
	switch spec := &s.Entry.Spec; {
	case s.Entry.Deleting || spec.Name.IsCache():
		return nil
	case s.serving == nil:
		return stream.NewStream(stream.Name(spec.Name), s.Entry.Incarnation, durabilityOf(spec.Durability), spec.Routing, make([]stream.Place, spec.Shards))
	}
	return s.serving
}
