package server

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/cache"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// CacheDirectory is implemented by a Directory that has caches.
type CacheDirectory interface {
	// Cache is Directory.Stream for a cache. The result has the name of the cache's change log.
	Cache(stream.Name) (*stream.Stream, error)
	// CacheShardBytes returns the size limit of each shard of a cache.
	CacheShardBytes(*stream.Stream) (int64, error)
	// CacheShards yields the cache shards that are open on this broker.
	CacheShards(yield func(*stream.Shard) bool)
}

var (
	_ = handleCacheRead(0, cacheGet)
	_ = handleCacheRead(wire.FeatureCounters, counterGet)
	_ = handleSession(wire.FeatureCacheShards, 0, (*session).cacheShards)

	_ = handleShard(shardHandler[*wire.CachePut]{action: auth.CacheWrite, serve: cachePut})
	_ = handleShard(shardHandler[*wire.CacheDelete]{features: wire.FeatureCacheDelete, action: auth.CacheWrite, serve: cacheDelete})
	_ = handleShard(shardHandler[*wire.CachePutIf]{features: wire.FeatureCacheConditional, action: auth.CacheWrite, serve: cachePutIf})
	_ = handleShard(shardHandler[*wire.CacheDeleteIf]{features: wire.FeatureCacheConditional, action: auth.CacheWrite, serve: cacheDeleteIf})
	_ = handleShard(shardHandler[*wire.CounterAdd]{features: wire.FeatureCounters, action: auth.CacheWrite, serve: counterAdd})
	_ = handleShard(shardHandler[*wire.CacheScan]{featuresHi: wire.FeatureHiCacheLog, action: auth.CacheRead, responseBytes: 256 << 10, serve: cacheScan})
)

// handleCacheRead registers a read of one key. An unreplicated shard serves it without blocking.
func handleCacheRead[M wire.ShardRequest](features wire.Features, read func(*call, M, *shardstate.State) wire.Message) struct{} {
	return handleShard(shardHandler[M]{
		features: features, action: auth.CacheRead,
		validate: func(m M) error { return cache.Validate(m.Target().Key, nil) },
		inline: func(c *call, m M) wire.Message {
			if c.stream.Durability != stream.Quorum {
				if view, err := c.shard.LocalState(); err == nil {
					return read(c, m, view.State)
				}
			}
			return nil
		},
		serve: func(ctx context.Context, c *call, m M) (wire.Message, error) {
			view, err := c.shard.ReadState(ctx)
			if err != nil {
				return nil, err
			}
			return read(c, m, view.State), nil
		},
	})
}

func cacheGet(c *call, m *wire.CacheGet, state *shardstate.State) wire.Message {
	e, found := cache.Get(state, m.Key, cache.Now(c.shard))
	response := &wire.CacheValue{CacheRef: m.CacheRef, Key: m.Key, Value: e.Value, RequestID: m.RequestID}
	if found && c.offer.Features.Has(wire.FeatureCacheConditional) {
		response.Version = new(e.Offset)
	}
	if c.offer.FeaturesHi.Has(wire.FeatureHiCacheLog) {
		response.ExpiresAtMillis = e.ExpiresAtMillis
	}
	return response
}

func counterGet(_ *call, m *wire.CounterGet, state *shardstate.State) wire.Message {
	response := &wire.CounterValue{RequestID: m.RequestID}
	if n, found := cache.Counter(state, m.Key); found {
		response.Value = &n
	}
	return response
}

func (c *call) writeCache(ctx context.Context, w cache.Write) (cache.Result, error) {
	if err := cache.Validate(w.Key, w.Value); err != nil {
		return cache.Result{}, err
	}
	maxBytes, err := c.srv.cacheDirectory().CacheShardBytes(c.stream)
	if err != nil {
		return cache.Result{}, err
	}
	return w.Execute(ctx, c.shard, maxBytes)
}

// cacheDirectory returns nil if the server has no caches.
func (s *Server) cacheDirectory() CacheDirectory {
	caches, _ := s.cfg.Directory.(CacheDirectory)
	return caches
}

func cachePut(ctx context.Context, c *call, m *wire.CachePut) (wire.Message, error) {
	r, err := c.writeCache(ctx, cache.Write{Op: cache.Put, Key: m.Key, Value: m.Value, TTLMillis: m.TTLMillis})
	switch {
	case m.RequestID == nil:
		return &wire.OK{}, err
	case c.offer.FeaturesHi.Has(wire.FeatureHiCacheLog):
		return &wire.CacheOK{RequestID: *m.RequestID, Version: r.Version}, err
	}
	return &wire.CacheOK{RequestID: *m.RequestID}, err
}

func cacheDelete(ctx context.Context, c *call, m *wire.CacheDelete) (wire.Message, error) {
	r, err := c.writeCache(ctx, cache.Write{Op: cache.Delete, Key: m.Key})
	return &wire.CacheValue{CacheRef: m.CacheRef, Key: m.Key, Value: r.Removed, RequestID: m.RequestID}, err
}

func cachePutIf(ctx context.Context, c *call, m *wire.CachePutIf) (wire.Message, error) {
	w := cache.Write{Op: cache.PutIfAbsent, Key: m.Key, Value: m.Value, TTLMillis: m.TTLMillis}
	if v := m.Condition.Version; v != nil {
		w.Op, w.Operand = cache.PutIfVersion, *v
	}
	r, err := c.writeCache(ctx, w)
	return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}, err
}

func cacheDeleteIf(ctx context.Context, c *call, m *wire.CacheDeleteIf) (wire.Message, error) {
	r, err := c.writeCache(ctx, cache.Write{Op: cache.DeleteIfVersion, Key: m.Key, Operand: m.Version})
	return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}, err
}

func counterAdd(ctx context.Context, c *call, m *wire.CounterAdd) (wire.Message, error) {
	r, err := c.writeCache(ctx, cache.Write{Op: cache.Add, Key: m.Key, Operand: uint64(m.Delta)})
	return &wire.CounterValue{Value: new(r.Sum), RequestID: m.RequestID}, err
}

func cacheScan(ctx context.Context, c *call, m *wire.CacheScan) (wire.Message, error) {
	page, err := c.srv.caches.Scan(ctx, c.shard, m.Filter, m.Cursor)
	if err != nil {
		return nil, err
	}
	page.RequestID = m.RequestID
	return page, nil
}

func (s *session) cacheShards(m *wire.CacheShards) error {
	d, refusal := s.describe(&wire.StreamShards{TenantID: m.TenantID, Namespace: m.Namespace, Stream: wire.CacheLogPrefix + m.Cache})
	if refusal != nil {
		s.refuseRequest(refusal)
		return nil
	}
	s.answer(&wire.CacheShardsView{Shards: d.Shards, RequestID: m.RequestID})
	return nil
}
