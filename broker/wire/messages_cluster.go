package wire

// Topology requests the list of the cluster's brokers.
type Topology struct{}

// MessageType returns "topology".
func (*Topology) MessageType() string { return "topology" }

// Broker is one broker of a cluster. Addr is host:port of its client listener.
type Broker struct {
	NodeID string `json:"node_id"`
	Addr   string `json:"addr"`
}

// TopologyView is the response to Topology. It lists the brokers that can serve clients, and may be empty.
type TopologyView struct {
	Brokers []Broker `json:"brokers"`
}

// MessageType returns "topology_view".
func (*TopologyView) MessageType() string { return "topology_view" }

func (m *TopologyView) withDefaults() Message {
	c := *m
	if c.Brokers == nil {
		c.Brokers = []Broker{}
	}
	return &c
}

// StreamShards requests a stream's shard count and routing.
type StreamShards struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
	Stream    string `json:"stream"`
	RequestID uint64 `json:"request_id"`
	// Details also requests StreamDetails. Via lists the relays that the request has passed through.
	Details bool     `json:"details,omitempty"`
	Via     []string `json:"via,omitempty"`
	// Watch requests one StreamChanged when the shard count differs from the response. It requires FeatureHiFollow.
	Watch bool `json:"watch,omitempty"`
	// Confirm makes StreamDetails.Routed and Placements current. Without a metadata leader, they allow a key in any shard.
	Confirm bool `json:"confirm,omitempty"`
}

// MessageType returns "stream_shards".
func (*StreamShards) MessageType() string { return "stream_shards" }

// StreamShardsView is the response to StreamShards. Shards is 0 if the broker does not know the stream.
type StreamShardsView struct {
	Shards    uint32  `json:"shards"`
	RequestID uint64  `json:"request_id"`
	Routing   Routing `json:"routing,omitempty"`
	// Details is set if it was requested and the stream exists.
	Details *StreamDetails `json:"details,omitempty"`
	// Watching confirms StreamShards.Watch. If it is false, the client must poll.
	Watching bool `json:"watching,omitempty"`
	// Incarnation distinguishes a recreated stream from a broker that lags behind an addition of shards. It requires
	// FeatureHiFollow, and is empty if it is unknown.
	Incarnation string `json:"incarnation,omitempty"`
}

// StreamDetails contains the settings that a relay needs to serve a stream in the same way as the upstream broker.
type StreamDetails struct {
	// ObjectNamespace and Object name the FelixStream against which permissions are checked.
	ObjectNamespace string `json:"object_namespace,omitempty"`
	Object          string `json:"object,omitempty"`
	// OnFull is the policy for slow subscribers. QueueEntries and QueueBytes are the stream's limits on subscriber lag,
	// or 0 if it sets none.
	OnFull       string `json:"on_full,omitempty"`
	QueueEntries int    `json:"queue_entries,omitempty"`
	QueueBytes   int64  `json:"queue_bytes,omitempty"`
	// MaxAgeMillis is the age limit of the stream's retention, or 0 if it has none.
	MaxAgeMillis int64 `json:"max_age_ms,omitempty"`
	// ShardMaxBytes is the size limit of each shard, or 0 if one shard can use the whole limit of the stream.
	ShardMaxBytes int64 `json:"shard_max_bytes,omitempty"`
	// Persistent reports that the records are stored on disk or in a database.
	Persistent bool `json:"persistent,omitempty"`
	// InDatabase reports that applications can append without a broker, so that a subscription can report an outdated end.
	InDatabase bool `json:"in_database,omitempty"`
	// Compress reports whether the stream's deliveries are compressed.
	Compress bool `json:"compress,omitempty"`
	// Compacted reports whether the stream is, or ever was, compacted by key.
	Compacted bool `json:"compacted,omitempty"`
	// TopicConfig has the stored Kafka topic settings, which a relay applies to its own Kafka clients.
	TopicConfig string `json:"topic_config,omitempty"`
	// ShardHistory is nil if no addition of shards was recorded.
	ShardHistory *ShardHistory `json:"shard_history,omitempty"`
	// Epoch starts at 1, and increases with each attempt to add shards. It is 0 if the broker has no epochs.
	Epoch uint32 `json:"epoch,omitempty"`
	// Routed reports that every keyed record is in the shard that the routing selected in the record's epoch.
	Routed bool `json:"routed,omitempty"`
	// RoutedTails has, by shard, an offset below which Routed still holds after a publish has cleared it. It may be nil.
	RoutedTails *[]uint64 `json:"routed_tails,omitempty"`
	// Placements describes where publishers have stored keys since Routed was cleared. If it is nil, that is unknown.
	Placements *[]KeyPlacement `json:"placements,omitempty"`
	// Incarnation changes when the stream is deleted and recreated.
	Incarnation string `json:"incarnation,omitempty"`
	// GroupIncarnation is like Incarnation, but is the same on all standalone brokers that serve one Postgres stream.
	// Kafka topic IDs are derived from it.
	GroupIncarnation string `json:"group_incarnation,omitempty"`
}

// KeyPlacement records that publishers began to select the shards of keys in a new way. It requires format version 9.
type KeyPlacement struct {
	// Flags has the bits that docs/internals/key-order.md lists. An unknown bit means that a key can be in any shard.
	Flags uint32 `json:"flags"`
	// Tails has, by shard, an offset below which no record was placed in that way. A missing offset is 0.
	Tails []uint64 `json:"tails,omitempty"`
}

// History returns the stream's shard history. d may be nil.
func (d *StreamDetails) History() ShardHistory {
	if d == nil || d.ShardHistory == nil {
		return nil
	}
	return *d.ShardHistory
}

// MessageType returns "stream_shards_view".
func (*StreamShardsView) MessageType() string { return "stream_shards_view" }

// Values of ShardOwners.Kind.
const (
	OwnersOfStream = "stream"
	OwnersOfCache  = "cache"
)

// ShardOwners requests the leader of each shard of a stream or cache.
type ShardOwners struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Kind      string `json:"kind"` // OwnersOfStream or OwnersOfCache
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "shard_owners".
func (*ShardOwners) MessageType() string { return "shard_owners" }

// ShardOwner identifies the leader of one shard. NodeID is empty on a standalone broker. If there is no leader,
// Unavailable gives the reason.
type ShardOwner struct {
	Shard       uint32 `json:"shard"`
	NodeID      string `json:"node_id,omitempty"`
	Addr        string `json:"addr,omitempty"`
	Generation  uint64 `json:"generation"`
	Unavailable string `json:"unavailable,omitempty"`
}

// ShardOwnersView is the response to ShardOwners. It has one entry per shard in order, or none for an unknown name.
type ShardOwnersView struct {
	Owners    []ShardOwner `json:"owners"`
	RequestID uint64       `json:"request_id"`
}

// MessageType returns "shard_owners_view".
func (*ShardOwnersView) MessageType() string { return "shard_owners_view" }

func (m *ShardOwnersView) withDefaults() Message {
	c := *m
	if c.Owners == nil {
		c.Owners = []ShardOwner{}
	}
	return &c
}
