package registry

import (
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
	"felix.dev/felix/broker/stream"
)

// Cache implements server.CacheDirectory.
func (r *Registry) Cache(name stream.Name) (*stream.Stream, error) {
	return r.Entry(stream.Name(catalog.CacheName(name.Tenant, name.Namespace, name.Stream)))
}

// CacheShardBytes implements server.CacheDirectory.
func (r *Registry) CacheShardBytes(cache *stream.Stream) (int64, error) {
	name := catalog.Name(cache.Name)
	s := r.Get(name)
	if s == nil {
		return 0, notFound(name.Describe())
	}
	return sizelimit.Share(s.Entry.Spec.Cache.MaxBytes, s.Entry.Spec.Shards), nil
}

// CacheShards implements server.CacheDirectory. It omits caches that are being restored.
func (r *Registry) CacheShards(yield func(*stream.Shard) bool) {
	for _, v := range r.caches.Range {
		s, ok := v.(*Stream)
		if !ok || s.serving == nil {
			continue
		}
		for _, shard := range s.LocalShards() {
			if !yield(shard.Shard) {
				return
			}
		}
	}
}

// VisitCacheShards is like CacheShards, but omits the caches that have not changed and are not due. visit returns the time
// of the shard's next visit, or the zero time if only a change requires one. Calls must not overlap.
func (r *Registry) VisitCacheShards(visit func(*stream.Shard) time.Time) {
	for name, s := range r.cacheCursor.Changed(nil) {
		if !name.IsCache() || s == nil || s.serving == nil {
			continue
		}
		for _, shard := range s.LocalShards() {
			if at := visit(shard.Shard); !at.IsZero() {
				r.cacheCursor.RevisitAt(name, at)
			}
		}
	}
}
