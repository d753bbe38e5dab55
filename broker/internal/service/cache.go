package service

import (
	"context"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// cacheDirectory has the methods of server.CacheDirectory.
type cacheDirectory interface {
	Cache(stream.Name) (*stream.Stream, error)
	CacheShardBytes(*stream.Stream) (int64, error)
	CacheShards(yield func(*stream.Shard) bool)
}

// dueCacheShards skips idle shards if the directory can. Other implementations of server.CacheDirectory cannot.
func dueCacheShards(d cacheDirectory) cache.Shards {
	if changed, ok := d.(interface {
		VisitCacheShards(func(*stream.Shard) time.Time)
	}); ok {
		return changed.VisitCacheShards
	}
	return cache.EveryShard(d.CacheShards)
}

var (
	_ = handleCacheRead(0, cacheGet)

	_ = handleCacheWrite(0, cachePut, cachePutResponse)
	_ = handleCacheWrite(wire.FeatureCacheDelete, cacheDelete, cacheDeleteResponse)
	_ = handleCacheWrite(wire.FeatureCacheConditional, cachePutIf, func(_ *Call, m *wire.CachePutIf, r cache.Result) wire.Message {
		return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}
	})
	_ = handleCacheWrite(wire.FeatureCacheConditional, cacheDeleteIf, func(_ *Call, m *wire.CacheDeleteIf, r cache.Result) wire.Message {
		return &wire.CacheConditionResult{Applied: r.Applied, Version: r.Version, RequestID: m.RequestID}
	})

	_ = handle(TypedHandler[*wire.CacheScan]{FeaturesHi: wire.FeatureHiCacheLog, Action: auth.CacheRead, responseBytes: 256 << 10, Serve: cacheScan})
)

// handleCacheRead registers the handler of a single-key read. An unreplicated shard serves such reads without blocking.
func handleCacheRead[M wire.ShardRequest](features wire.Features, read func(*Call, M, *shardstate.State) wire.Message) struct{} {
	return handle(TypedHandler[M]{
		Features: features, Action: auth.CacheRead,
		validate: func(m M) error { return cache.Validate(m.Target().Key, nil) },
		inline: func(c *Call, m M) wire.Message {
			if c.Stream.Durability != stream.Quorum {
				if view, err := c.Shard.LocalState(); err == nil {
					return read(c, m, view.State)
				}
			}
			return nil
		},
		ServeAll: func(ctx context.Context, calls []*Call, finish FinishFunc) {
			view, err := calls[0].Shard.ReadState(ctx)
			for _, c := range calls {
				if err != nil {
					finish(c, nil, err)
				} else {
					finish(c, read(c, As[M](c.request), view.State), nil)
				}
			}
		},
	})
}

func handleCacheWrite[M wire.ShardRequest](features wire.Features, write func(M) cache.Write, response func(*Call, M, cache.Result) wire.Message) struct{} {
	return handle(TypedHandler[M]{
		Features: features, Action: auth.CacheWrite,
		validate: func(m M) error {
			w := write(m)
			return cache.Validate(w.Key, w.Value)
		},
		ServeAll: func(ctx context.Context, calls []*Call, finish FinishFunc) {
			maxBytes, err := calls[0].svc.cacheDirectory().CacheShardBytes(calls[0].Stream)
			if err == nil { // the calls have one message type, and therefore need the same capability
				err = calls[0].requireFinalized(write(As[M](calls[0].request)).Op.Requires())
			}
			if err != nil {
				for _, c := range calls {
					finish(c, nil, err)
				}
				return
			}
			commands := make([]shardstate.Command, len(calls))
			for i, c := range calls {
				commands[i] = write(As[M](c.request)).Command(maxBytes)
			}
			calls[0].Shard.ExecuteAll(ctx, commands, func(i int, result any, err error) {
				r, _ := result.(cache.Result)
				finish(calls[i], response(calls[i], As[M](calls[i].request), r), err)
			})
		},
	})
}

func cacheGet(c *Call, m *wire.CacheGet, state *shardstate.State) wire.Message {
	e, found := cache.Get(state, m.Key, cache.Now(c.Shard))
	response := &wire.CacheValue{CacheRef: m.CacheRef, Key: m.Key, Value: e.Value, RequestID: m.RequestID}
	if found && c.Offer.Features.Has(wire.FeatureCacheConditional) {
		response.Version = new(e.Offset)
	}
	if c.Offer.FeaturesHi.Has(wire.FeatureHiCacheLog) {
		response.ExpiresAtMillis = e.ExpiresAtMillis
	}
	return response
}

// cacheDirectory returns the directory's cache methods, or nil if it has no caches.
func (s *Service) cacheDirectory() cacheDirectory {
	caches, _ := s.Directory.(cacheDirectory)
	return caches
}

func cachePut(m *wire.CachePut) cache.Write {
	return cache.Write{Op: cache.Put, Key: m.Key, Value: m.Value, TTLMillis: m.TTLMillis}
}

func cachePutResponse(c *Call, m *wire.CachePut, r cache.Result) wire.Message {
	switch {
	case m.RequestID == nil:
		return &wire.OK{}
	case c.Offer.FeaturesHi.Has(wire.FeatureHiCacheLog):
		return &wire.CacheOK{RequestID: *m.RequestID, Version: r.Version}
	}
	return &wire.CacheOK{RequestID: *m.RequestID}
}

func cacheDelete(m *wire.CacheDelete) cache.Write { return cache.Write{Op: cache.Delete, Key: m.Key} }

func cacheDeleteResponse(_ *Call, m *wire.CacheDelete, r cache.Result) wire.Message {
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

func cacheScan(ctx context.Context, c *Call, m *wire.CacheScan) (wire.Message, error) {
	page, err := c.svc.caches.Scan(ctx, c.Shard, m.Filter, m.Cursor)
	if err != nil {
		return nil, err
	}
	page.RequestID = m.RequestID
	return page, nil
}
