package server

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Authenticator verifies tokens. An *auth.Error means that the token is invalid. Any other error means that the token
// could not be checked.
type Authenticator interface {
	Verify(ctx context.Context, tenant, token string) (*auth.Principal, error)
}

// Directory lists the streams that this broker serves. It is safe for concurrent use. Its methods do not block, except
// that a relay's Stream may wait a few seconds for its upstream.
type Directory interface {
	// Stream looks up a stream. An error is a *stream.Error, with the code not_found if the stream does not exist.
	Stream(name stream.Name) (*stream.Stream, error)
	// Generation changes whenever an earlier result of Stream, for any name, may have become stale.
	Generation() uint64
	// Brokers returns the brokers that clients can currently reach, including this one, or nil outside a cluster.
	Brokers() []wire.Broker
}

// CacheDirectory is an optional interface of a Directory that also serves key-value caches.
type CacheDirectory interface {
	// Cache is like Directory.Stream, but looks up a cache. The returned Stream is named after the cache's change log.
	Cache(stream.Name) (*stream.Stream, error)
	// CacheShardBytes returns the size limit of each shard of a cache.
	CacheShardBytes(*stream.Stream) (int64, error)
	// CacheShards yields the cache shards that are open on this broker.
	CacheShards(yield func(*stream.Shard) bool)
}

// Description is a stream's shard layout and the settings that a relay needs.
type Description struct {
	Shards  uint32
	Routing wire.Routing
	Details wire.StreamDetails
}

// Proxy serves shards that other brokers of the cluster lead. The server authorizes each subscriber first.
type Proxy interface {
	// Available reports whether all brokers support proxying. It does not block.
	Available() bool
	// Mirror returns the fed shard for a shard that another broker leads. An error is a *stream.Error.
	Mirror(ctx context.Context, st *stream.Stream, shard uint32) (stream.Place, error)
}

// Inspector describes this broker's shards and subscriptions. Its methods do not block.
type Inspector interface {
	// InspectShard describes a shard, leaving NodeID for the caller to set. An error is a *stream.Error.
	InspectShard(m *wire.ShardInspect) (wire.ShardView, error)
	// InspectSubscriptions returns all subscriptions to streams, in any order.
	InspectSubscriptions() []stream.SubscriptionInfo
}
