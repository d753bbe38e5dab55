package service

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

var (
	_ = handleCacheRead(wire.FeatureCounters, counterGet)

	_ = handleCounterWrite(func(m *wire.CounterAdd) (cache.Write, uint64) {
		return cache.Write{Op: cache.Add, Key: m.Key, Operand: uint64(m.Delta)}, m.RequestID
	})
	_ = handleCounterWrite(func(m *wire.CounterAddTTL) (cache.Write, uint64) {
		return cache.Write{Op: cache.AddWithTTL, Key: m.Key, Operand: uint64(m.Delta), TTLMillis: &m.TTLMillis}, m.RequestID
	})
	_ = handleCounterWrite(func(m *wire.CounterExpire) (cache.Write, uint64) {
		return cache.Write{Op: cache.SetCounterTTL, Key: m.Key, TTLMillis: m.TTLMillis}, m.RequestID
	})
	_ = handleCounterWrite(func(m *wire.CounterDelete) (cache.Write, uint64) {
		return cache.Write{Op: cache.DeleteCounter, Key: m.Key}, m.RequestID
	})

	_ = handle(TypedHandler[*wire.CounterScan]{
		FeaturesHi: wire.FeatureHiCounterRemoval, Action: auth.CacheRead, responseBytes: 256 << 10, Serve: counterScan,
		validate: func(m *wire.CounterScan) error { return cache.Validate(m.Prefix, nil) },
	})
)

// handleCounterWrite registers a write whose response is a CounterValue. decode returns the write and the request ID.
func handleCounterWrite[M wire.ShardRequest](decode func(M) (cache.Write, uint64)) struct{} {
	write := func(m M) cache.Write {
		w, _ := decode(m)
		return w
	}
	return handleCacheWrite(wire.FeatureCounters, write, func(c *Call, m M, r cache.Result) wire.Message {
		_, id := decode(m)
		return counterResponse(c, id, wire.CounterEntry{Value: r.Sum, ExpiresAtMillis: r.ExpiresAtMillis}, r.Applied)
	})
}

func counterResponse(c *Call, id uint64, e wire.CounterEntry, found bool) wire.Message {
	response := &wire.CounterValue{RequestID: id}
	if found {
		response.Value = new(e.Value)
	}
	if c.Offer.FeaturesHi&(wire.FeatureHiCacheLog|wire.FeatureHiCounterRemoval) != 0 {
		response.ExpiresAtMillis = e.ExpiresAtMillis
	}
	return response
}

func counterGet(c *Call, m *wire.CounterGet, state *shardstate.State) wire.Message {
	e, found := cache.Counter(state, m.Key, cache.Now(c.Shard))
	return counterResponse(c, m.RequestID, e, found)
}

func counterScan(ctx context.Context, c *Call, m *wire.CounterScan) (wire.Message, error) {
	view, err := c.Shard.ReadState(ctx)
	if err != nil {
		return nil, err
	}
	page := cache.CounterPage(view.State, m.Prefix, m.From, cache.Now(c.Shard))
	page.RequestID = m.RequestID
	return page, nil
}
