package client

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/wire"
)

// Cache is a handle to a key-value cache and its counters. It is safe for concurrent use. An error that matches
// ErrOutcomeUnknown means that the write may have been applied.
type Cache struct {
	client *Client
	ref    wire.CacheRef
}

// Cache returns a handle to a cache in the client's tenant. It does not contact a broker.
func (c *Client) Cache(namespace, name string) *Cache {
	return &Cache{c, wire.CacheRef{TenantID: c.cfg.Tenant, Namespace: namespace, Cache: name}}
}

// CacheEntry is a key and its value.
type CacheEntry struct {
	Key   string
	Value []byte
	// Version identifies the write. Versions increase within a shard, are never reused, and can be 0.
	Version uint64
	// ExpiresAt is zero if the value does not expire.
	ExpiresAt time.Time
}

// CacheConflictError reports that the condition of a write did not hold. Nothing was written.
type CacheConflictError struct {
	Key string
	// Exists reports whether the key exists. If so, Version is its current version.
	Exists  bool
	Version uint64
}

func (e *CacheConflictError) Error() string {
	if e.Exists {
		return fmt.Sprintf("felix: condition failed: key %q has version %d", e.Key, e.Version)
	}
	return fmt.Sprintf("felix: condition failed: key %q does not exist", e.Key)
}

// Get returns a key's entry. It reflects every write that completed before the call.
func (c *Cache) Get(ctx context.Context, key string) (entry CacheEntry, found bool, err error) {
	m, err := cacheCall[*wire.CacheValue](ctx, c, &wire.CacheGet{CacheRef: c.ref, Key: key})
	if err != nil || m.Value == nil {
		return CacheEntry{}, false, err
	}
	return CacheEntry{Key: key, Value: m.Value, Version: deref(m.Version), ExpiresAt: expiresAt(m.ExpiresAtMillis)}, true, nil
}

// Put sets a key and returns its new version. The value expires after ttl, or never if ttl is 0.
func (c *Cache) Put(ctx context.Context, key string, value []byte, ttl time.Duration) (version uint64, err error) {
	m, err := cacheCall[*wire.CacheOK](ctx, c, &wire.CachePut{CacheRef: c.ref, Key: key, Value: value, TTLMillis: ttlMillis(ttl), RequestID: new(uint64)})
	if err != nil {
		return 0, err
	}
	return deref(m.Version), nil
}

// PutIfAbsent is like Put, but writes nothing and returns a *CacheConflictError if the key exists.
func (c *Cache) PutIfAbsent(ctx context.Context, key string, value []byte, ttl time.Duration) (version uint64, err error) {
	return c.writeIf(ctx, &wire.CachePutIf{CacheRef: c.ref, Key: key, Value: value, TTLMillis: ttlMillis(ttl)})
}

// PutIfVersion is like Put, but writes only if the key has the expected version. Otherwise it returns a
// *CacheConflictError.
func (c *Cache) PutIfVersion(ctx context.Context, key string, value []byte, ttl time.Duration, expected uint64) (version uint64, err error) {
	return c.writeIf(ctx, &wire.CachePutIf{CacheRef: c.ref, Key: key, Value: value, TTLMillis: ttlMillis(ttl), Condition: wire.CacheCondition{Version: &expected}})
}

// Delete removes a key and returns the value that it had.
func (c *Cache) Delete(ctx context.Context, key string) (removed []byte, found bool, err error) {
	m, err := cacheCall[*wire.CacheValue](ctx, c, &wire.CacheDelete{CacheRef: c.ref, Key: key})
	if err != nil {
		return nil, false, err
	}
	return m.Value, m.Value != nil, nil
}

// DeleteIfVersion removes a key only if it has the expected version. Otherwise it returns a *CacheConflictError.
func (c *Cache) DeleteIfVersion(ctx context.Context, key string, expected uint64) error {
	_, err := c.writeIf(ctx, &wire.CacheDeleteIf{CacheRef: c.ref, Key: key, Version: expected})
	return err
}

func (c *Cache) writeIf(ctx context.Context, request wire.ShardRequest) (uint64, error) {
	m, err := cacheCall[*wire.CacheConditionResult](ctx, c, request)
	if err != nil {
		return 0, err
	}
	if !m.Applied {
		return 0, &CacheConflictError{Key: request.Target().Key, Exists: m.Version != nil, Version: deref(m.Version)}
	}
	return deref(m.Version), nil
}

var errCacheKey = &Error{Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Message: "the key is not valid UTF-8"}

func cacheCall[R wire.Message](ctx context.Context, c *Cache, request wire.ShardRequest) (response R, err error) {
	if !utf8.ValidString(request.Target().Key) {
		return response, errCacheKey
	}
	return call[R](ctx, c.client, request)
}

// ttlMillis converts ttl to milliseconds, rounding up. It returns nil (no expiry) for 0, and 0 for a negative ttl.
func ttlMillis(ttl time.Duration) *uint64 {
	switch {
	case ttl == 0:
		return nil
	case ttl < 0:
		return new(uint64)
	}
	return new(uint64((ttl-1)/time.Millisecond) + 1)
}

func expiresAt(unixMillis uint64) time.Time {
	if unixMillis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(unixMillis))
}

// Scan passes every entry whose key starts with prefix to the callback, and stops at the first error. It reads the
// shards in turn, each from a consistent snapshot and in key order. It returns a *CursorError if a snapshot is lost,
// for example after a change of leader.
func (c *Cache) Scan(ctx context.Context, prefix string, each func(CacheEntry) error) error {
	shards, err := c.shards(ctx)
	for shard := uint32(0); shard < shards && err == nil; shard++ {
		_, err = c.scanShard(ctx, shard, wire.CacheFilter{Prefix: prefix}, each)
	}
	return err
}

// scanShard passes the entries in a snapshot of one shard to the callback. It returns the offset of the first change
// that the snapshot does not include.
func (c *Cache) scanShard(ctx context.Context, shard uint32, f wire.CacheFilter, each func(CacheEntry) error) (uint64, error) {
	for request := (wire.CacheScan{CacheRef: c.ref, Shard: shard, Filter: f}); ; {
		page, err := cacheCall[*wire.CachePage](ctx, c, &request)
		if err != nil {
			return 0, err
		}
		for _, e := range page.Entries {
			if err := each(CacheEntry{Key: e.Key, Value: e.Value, Version: e.Offset, ExpiresAt: expiresAt(e.ExpiresAtMillis)}); err != nil {
				return 0, err
			}
		}
		if request.Cursor = page.Next; page.Next == nil {
			return page.Offset, nil
		}
	}
}

func (c *Cache) changeLog() Stream {
	return Stream{Namespace: c.ref.Namespace, Name: wire.CacheLogPrefix + c.ref.Cache}
}

func (c *Cache) shards(ctx context.Context) (uint32, error) {
	shards, err := c.client.Shards(ctx, c.changeLog())
	if e, ok := errors.AsType[*Error](err); ok && e.Code == wire.CodeNotFound {
		err = &Error{Code: e.Code, Retry: e.Retry, Message: fmt.Sprintf("cache %s/%s not found", c.ref.Namespace, c.ref.Cache)}
	}
	return shards.Count, err
}
