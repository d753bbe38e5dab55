package client

import (
	"context"
	"time"

	"felix.dev/felix/broker/wire"
)

// CounterEntry is a counter and its value.
type CounterEntry struct {
	Name  string
	Value int64
	// ExpiresAt is zero if the counter does not expire.
	ExpiresAt time.Time
}

// Add adds delta to a counter and returns the sum. Counters start at 0 and are separate from the cache's keys. Add does
// not change a counter's TTL.
func (c *Cache) Add(ctx context.Context, counter string, delta int64) (int64, error) {
	e, err := c.AddWithTTL(ctx, counter, delta, 0)
	return e.Value, err
}

// AddWithTTL is like Add, but atomically makes the counter expire after ttl unless it already has a TTL. Later
// additions therefore do not extend its life. A ttl of 0 sets no TTL.
func (c *Cache) AddWithTTL(ctx context.Context, counter string, delta int64, ttl time.Duration) (CounterEntry, error) {
	var request wire.ShardRequest = &wire.CounterAdd{CacheRef: c.ref, Key: counter, Delta: delta}
	if ms := ttlMillis(ttl); ms != nil {
		request = &wire.CounterAddTTL{CacheRef: c.ref, Key: counter, Delta: delta, TTLMillis: *ms}
	}
	e, _, err := c.counterCall(ctx, request)
	return e, err
}

// Counter returns a counter's value. found is false if the counter does not exist or has expired.
func (c *Cache) Counter(ctx context.Context, counter string) (value int64, found bool, err error) {
	e, found, err := c.counterCall(ctx, &wire.CounterGet{CacheRef: c.ref, Key: counter})
	return e.Value, found, err
}

// ExpireCounter replaces the TTL of an existing counter. The counter expires after ttl, or never if ttl is 0.
func (c *Cache) ExpireCounter(ctx context.Context, counter string, ttl time.Duration) (entry CounterEntry, found bool, err error) {
	return c.counterCall(ctx, &wire.CounterExpire{CacheRef: c.ref, Key: counter, TTLMillis: ttlMillis(ttl)})
}

// DeleteCounter removes a counter and returns the value that it had.
func (c *Cache) DeleteCounter(ctx context.Context, counter string) (removed int64, found bool, err error) {
	e, found, err := c.counterCall(ctx, &wire.CounterDelete{CacheRef: c.ref, Key: counter})
	return e.Value, found, err
}

func (c *Cache) counterCall(ctx context.Context, request wire.ShardRequest) (CounterEntry, bool, error) {
	m, err := cacheCall[*wire.CounterValue](ctx, c, request)
	if err != nil || m.Value == nil {
		return CounterEntry{}, false, err
	}
	return CounterEntry{Name: request.Target().Key, Value: *m.Value, ExpiresAt: expiresAt(m.ExpiresAtMillis)}, true, nil
}

// ScanCounters passes every counter whose name starts with prefix to the callback, and stops at the first error. It
// reads the shards in turn, each in name order. A counter that exists throughout the scan is passed exactly once, but
// the values are not a snapshot. The callback may change or delete counters.
func (c *Cache) ScanCounters(ctx context.Context, prefix string, each func(CounterEntry) error) error {
	shards, err := c.shards(ctx)
	for shard := uint32(0); shard < shards && err == nil; shard++ {
		err = c.scanShardCounters(ctx, shard, prefix, each)
	}
	return err
}

func (c *Cache) scanShardCounters(ctx context.Context, shard uint32, prefix string, each func(CounterEntry) error) error {
	for request := (wire.CounterScan{CacheRef: c.ref, Shard: shard, Prefix: prefix}); ; {
		page, err := cacheCall[*wire.CounterPage](ctx, c, &request)
		if err != nil {
			return err
		}
		for _, e := range page.Counters {
			if err := each(CounterEntry{Name: e.Key, Value: e.Value, ExpiresAt: expiresAt(e.ExpiresAtMillis)}); err != nil {
				return err
			}
		}
		if request.From = page.Next; page.Next == "" {
			return nil
		}
	}
}
