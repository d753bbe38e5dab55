package registry

import (
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// AnyStored reports whether a stream or cache that is not being deleted matches.
func (r *Registry) AnyStored(match func(*catalog.Entry) bool) bool {
	for s := range r.All() {
		if !s.Entry.Deleting && match(s.Entry) {
			return true
		}
	}
	return false
}

// Existing yields the streams in no particular order, without caches and streams that are being deleted. A stream that is
// being restored or failed to open has nil shard handles.
func (r *Registry) Existing(yield func(*stream.Stream) bool) {
	for s := range r.All() {
		if st := s.existing(); st != nil && !yield(st) {
			return
		}
	}
}

// Grown yields, in no particular order, the served streams to which shards were added. It visits no others.
func (r *Registry) Grown(yield func(*stream.Stream) bool) {
	for _, v := range r.grown.Range {
		s, _ := v.(*Stream)
		if s.serving != nil && !s.Entry.Spec.Name.IsCache() && !yield(s.serving) {
			return
		}
	}
}

// CompressesDeliveries reports whether any stream has delivery compression.
func (r *Registry) CompressesDeliveries() bool {
	for range r.compressed.Range {
		return true
	}
	return false
}
