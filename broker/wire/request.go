package wire

import "time"

// MaxWait is the longest time that a broker waits before it responds to a long poll.
const MaxWait = 30 * time.Second

// ShardRequest is a request that the leader of one shard serves.
type ShardRequest interface {
	Message
	// Target returns the information needed to authorize, route and retry the request.
	Target() Target
}

// Target identifies the stream or cache that a ShardRequest addresses, and the shard within it.
type Target struct {
	Tenant, Namespace, Name string
	// Cache reports whether Name is a cache instead of a stream.
	Cache bool
	// Key selects the shard if Keyed is set. Otherwise Shard is the shard's index.
	Shard uint32
	Keyed bool
	Key   string
	// Prefix reports whether the request covers all cache keys that begin with Key.
	Prefix bool
	// Group is the consumer group, if the request has one.
	Group string
	// Incarnation, if set, makes the request fail if the stream has been recreated. See GroupRef.Incarnation.
	Incarnation string
	// Repeatable reports whether the request may be resent after an unknown outcome.
	Repeatable bool
	// Wait is how long the request may wait for records. Brokers limit it to MaxWait.
	Wait time.Duration
}

// ShardOf returns the index of the target's shard. An explicit Shard is returned unchecked, so it may be out of range.
func (t *Target) ShardOf(shards uint32, routing Routing) uint32 {
	if !t.Keyed {
		return t.Shard
	}
	return ShardOf([]byte(t.Key), true, shards, routing)
}

// StreamRef names the stream of a message.
type StreamRef struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
	Stream    string `json:"stream"`
}

func (r StreamRef) target(shard uint32) Target {
	return Target{Tenant: r.TenantID, Namespace: r.Namespace, Name: r.Stream, Shard: shard}
}

// CacheRef names the cache of a message.
type CacheRef struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
	Cache     string `json:"cache"`
}

func (r CacheRef) target(key string) Target {
	return Target{Tenant: r.TenantID, Namespace: r.Namespace, Name: r.Cache, Cache: true, Keyed: true, Key: key}
}

// Origin describes the client that sent a forwarded request. Brokers never use it to grant a permission.
type Origin struct {
	Subject string `json:"subject"`
	// Connection identifies the client's connection. Newer connections have higher values.
	Connection uint64     `json:"connection"`
	Flags      Flags      `json:"flags"`
	Features   Features   `json:"features"`
	FeaturesHi FeaturesHi `json:"features_hi"`
	// Hops counts the brokers that have forwarded the request.
	Hops uint8 `json:"hops"`
}

var _ = register(
	func() Message { return new(CacheOK) },
	func() Message { return new(Multiplex) },
	func() Message { return new(ShardRedirect) },
)

// CacheOK acknowledges a cache or consumer group request that has no result.
type CacheOK struct {
	RequestID uint64 `json:"request_id"`
	// Version is the version that a put assigned. It requires FeatureHiCacheLog.
	Version *uint64 `json:"version,omitempty"`
}

// MessageType returns "cache_ok".
func (*CacheOK) MessageType() string { return "cache_ok" }

// Multiplex switches a transport stream to concurrent shard requests. It has no response and requires
// FeatureHiMultiplex.
type Multiplex struct{}

// MessageType returns "multiplex".
func (*Multiplex) MessageType() string { return "multiplex" }

// ShardRedirect replaces NotLeader on a multiplexed stream. It includes the shard count and routing, so that a client
// can route other keys.
type ShardRedirect struct {
	Addr    string  `json:"addr"`
	Shards  uint32  `json:"shards"`
	Routing Routing `json:"routing,omitempty"`
}

// MessageType returns "shard_redirect".
func (*ShardRedirect) MessageType() string { return "shard_redirect" }
