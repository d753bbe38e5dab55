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

	_ = handleCacheWrite(0, cachePut, cachePutResponse)
	_ = handleCacheWrite(wire.FeatureCacheDelete, cacheDelete, cacheDeleteResponse)
	_ = handleCacheWrite(wire.FeatureCacheConditional, cachePutIf, func(_ *call, m *wire.CachePutIf, r cache.Result) wire.Message {
		return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}
	})
	_ = handleCacheWrite(wire.FeatureCacheConditional, cacheDeleteIf, func(_ *call, m *wire.CacheDeleteIf, r cache.Result) wire.Message {
		return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}
	})
	_ = handleCacheWrite(wire.FeatureCounters, counterAdd, func(_ *call, m *wire.CounterAdd, r cache.Result) wire.Message {
		return &wire.CounterValue{Value: new(r.Sum), RequestID: m.RequestID}
	})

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
		serveAll: func(ctx context.Context, calls []*call, finish finishFunc) {
			view, err := calls[0].shard.ReadState(ctx)
			for _, c := range calls {
				if err != nil {
					finish(c, nil, err)
				} else {
					finish(c, read(c, typed[M](c.request), view.State), nil)
				}
			}
		},
	})
}

// handleCacheWrite registers a write of one key.
func handleCacheWrite[M wire.ShardRequest](features wire.Features, write func(M) cache.Write, response func(*call, M, cache.Result) wire.Message) struct{} {
	return handleShard(shardHandler[M]{
		features: features, action: auth.CacheWrite,
		validate: func(m M) error {
			w := write(m)
			return cache.Validate(w.Key, w.Value)
		},
		serveAll: func(ctx context.Context, calls []*call, finish finishFunc) {
			maxBytes, err := calls[0].srv.cacheDirectory().CacheShardBytes(calls[0].stream)
			if err != nil {
				for _, c := range calls {
					finish(c, nil, err)
				}
				return
			}
			commands := make([]shardstate.Command, len(calls))
			for i, c := range calls {
				commands[i] = write(typed[M](c.request)).Command(maxBytes)
			}
			calls[0].shard.ExecuteAll(ctx, commands, func(i int, result any, err error) {
				r, _ := result.(cache.Result)
				finish(calls[i], response(calls[i], typed[M](calls[i].request), r), err)
			})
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

// cacheDirectory returns nil if the server has no caches.
func (s *Server) cacheDirectory() CacheDirectory {
	caches, _ := s.cfg.Directory.(CacheDirectory)
	return caches
}

func cachePut(m *wire.CachePut) cache.Write {
	return cache.Write{Op: cache.Put, Key: m.Key, Value: m.Value, TTLMillis: m.TTLMillis}
}

func cachePutResponse(c *call, m *wire.CachePut, r cache.Result) wire.Message {
	switch {
	case m.RequestID == nil:
		return &wire.OK{}
	case c.offer.FeaturesHi.Has(wire.FeatureHiCacheLog):
		return &wire.CacheOK{RequestID: *m.RequestID, Version: r.Version}
	}
	return &wire.CacheOK{RequestID: *m.RequestID}
}

func cacheDelete(m *wire.CacheDelete) cache.Write { return cache.Write{Op: cache.Delete, Key: m.Key} }

func cacheDeleteResponse(_ *call, m *wire.CacheDelete, r cache.Result) wire.Message {
	return &wire.CacheValue{CacheRef: m.CacheRef, Key: m.Key, Value: r.Removed, RequestID: m.RequestID}
}

func cachePutIf(m *wire.CachePutIf) cache.Write {
	w := cache.Write{Op: cache.PutIfAbsent, Key: m.Key, Value: m.Value, TTLMillis: m.TTLMillis}
	if v := m.Condition.Version; v != nil {
		w.Op, w.Operand = cache.PutIfVersion, *v
	}
	return w
}

func cacheDeleteIf(m *wire.CacheDeleteIf) cache.Write {
	return cache.Write{Op: cache.DeleteIfVersion, Key: m.Key, Operand: m.Version}
}

func counterAdd(m *wire.CounterAdd) cache.Write {
	return cache.Write{Op: cache.Add, Key: m.Key, Operand: uint64(m.Delta)}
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
