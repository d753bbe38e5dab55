package client

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/wire"
)

// Scan calls each for every entry whose key starts with prefix, and stops at the first error. It
// reads one shard after another, each from a consistent snapshot and in key order. It returns a
// *CursorError if a snapshot is lost, as after a change of leader.
func (c *Cache) Scan(ctx context.Context, prefix string, each func(CacheEntry) error) error {
	shards, err := c.shards(ctx)
	for shard := uint32(0); shard < shards && err == nil; shard++ {
		_, err = c.scanShard(ctx, shard, wire.CacheFilter{Prefix: prefix}, each)
	}
	return err
}

// scanShard returns the offset of the first change that the snapshot does not include.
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
