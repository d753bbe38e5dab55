package registry

import "felix.dev/felix/broker/stream"

// Serving yields the streams that clients can use, in no particular order. It omits caches.
func (r *Registry) Serving(yield func(*stream.Stream) bool) {
	for s := range r.All() {
		if s.serving != nil && !s.Entry.Spec.Name.IsCache() && !yield(s.serving) {
			return
		}
	}
}
