package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"felix.dev/felix/broker/wire"
)

// cachePrefix marks an entry as a cache: its Name.Stream is this prefix followed by the cache's name. The prefix
// contains '~', which stream names cannot contain, so Name.Validate rejects a cache wherever a stream is expected.
const cachePrefix = wire.CacheLogPrefix

// Defaults and valid ranges of CacheLimits. The two ShardBytes constants apply to MaxBytes divided by the shard count.
const (
	DefaultCacheBytes        = 64 << 20
	MinCacheShardBytes       = 4 << 10
	MaxCacheShardBytes       = 256 << 20
	DefaultCacheHistoryBytes = 8 << 20
	MinCacheHistoryBytes     = 64 << 10
	MaxCacheHistoryBytes     = 1 << 40
)

// CacheLimits are the settings that only a cache has.
type CacheLimits struct {
	// MaxBytes limits the total size of the keys, values and counters. It is divided equally among the shards. A full
	// shard rejects writes that would grow it, and evicts nothing.
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// HistoryBytes is the number of bytes of each shard's change log that compaction retains for watchers.
	HistoryBytes int64 `json:"history_bytes,omitempty"`
}

func (l CacheLimits) normalized() CacheLimits {
	l.MaxBytes = cmp.Or(l.MaxBytes, DefaultCacheBytes)
	l.HistoryBytes = cmp.Or(l.HistoryBytes, DefaultCacheHistoryBytes)
	return l
}

// WithLogSettings fills in the retention, queue and tail settings of a cache's change log. If s does not describe a
// cache, s is returned unchanged.
func (s StreamSpec) WithLogSettings() StreamSpec {
	const maxWatchLag, tailBytes = 64 << 20, 4 << 20
	if s.Name.IsCache() {
		s.Retention.MaxBytes = s.Cache.HistoryBytes * int64(s.Shards)
		s.Queue, s.TailBytes = Queue{Entries: MaxQueueEntries, Bytes: maxWatchLag, OnFull: DropNew}, tailBytes
		s.Fsync.Mode = FsyncAlways
	}
	return s
}

// CacheName returns the name under which a cache is stored in the catalog.
func CacheName(tenant, namespace, cache string) Name {
	return Name{Tenant: tenant, Namespace: namespace, Stream: cachePrefix + cache}
}

// IsCache reports whether n names a cache rather than a stream.
func (n Name) IsCache() bool { return strings.HasPrefix(n.Stream, cachePrefix) }

// Display is like String, but names a cache as Describe does.
func (n Name) Display() string {
	if n.IsCache() {
		return n.Describe()
	}
	return n.String()
}

// Base returns the name of the stream or cache within its namespace, as users write it.
func (n Name) Base() string { return strings.TrimPrefix(n.Stream, cachePrefix) }

// Describe returns "stream tenant/namespace/name" or "cache tenant/namespace/name".
func (n Name) Describe() string {
	if n.IsCache() {
		return "cache " + n.Tenant + "/" + n.Namespace + "/" + n.Base()
	}
	return "stream " + n.String()
}

// ValidateEntry is like Validate, but also accepts the name of a cache.
func (n Name) ValidateEntry() error {
	if !n.IsCache() {
		return n.Validate()
	}
	return errors.Join(checkPart("tenant", n.Tenant), checkPart("namespace", n.Namespace), checkPart("cache", n.Base()))
}

// validateCache returns the errors in the cache-related settings of s, which must be normalized.
func (s *StreamSpec) validateCache() (errs []error) {
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	if !s.Name.IsCache() {
		add(s.Cache != CacheLimits{}, "cache limits cannot be set on a stream")
		return errs
	}
	add(!s.HasLog(), "durability %q: a cache must be %s or %s", s.Durability, Durable, Quorum)
	add(*s != StreamSpec{Name: s.Name, Shards: s.Shards, Durability: s.Durability, Cache: s.Cache},
		"routing, retention, queue, tail size, fsync and compression cannot be set on a cache")
	share := s.Cache.MaxBytes / int64(s.Shards)
	add(share < MinCacheShardBytes || share > MaxCacheShardBytes,
		"size limit of %d bytes per shard: must be between %d and %d; change the limit or the shard count", share, MinCacheShardBytes, MaxCacheShardBytes)
	add(s.Cache.HistoryBytes < MinCacheHistoryBytes || s.Cache.HistoryBytes > MaxCacheHistoryBytes,
		"history of %d bytes: must be between %d and %d", s.Cache.HistoryBytes, MinCacheHistoryBytes, int64(MaxCacheHistoryBytes))
	return errs
}
