package admin

import (
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/text/parse"
)

// Duration is a time.Duration that is encoded in JSON as a string, such as "1h30m".
type Duration time.Duration

// MarshalText uses the format of time.Duration.String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText accepts the syntax of time.ParseDuration, and also days and weeks: "7d".
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := parse.Duration(string(b))
	if err != nil {
		return fmt.Errorf("duration %q: %w", b, err)
	}
	*d = Duration(v)
	return nil
}

// Name is the full name of a stream.
type Name struct {
	// Tenant name.
	Tenant string `json:"tenant"`
	// Namespace within the tenant. Defaults to "default" when creating a stream.
	Namespace string `json:"namespace"`
	// Stream name.
	Stream string `json:"stream"`
}

// String returns "tenant/namespace/stream".
func (n Name) String() string { return n.Tenant + "/" + n.Namespace + "/" + n.Stream }

// Retention is a stream's retention policy. A limit of zero means unlimited.
type Retention struct {
	// Maximum size in bytes, divided among the shards.
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// Maximum record age. At least 1s.
	MaxAge Duration `json:"max_age,omitzero"`
	// Action at the size limit. Defaults to DropOldest, or with the defaults of 0.6, to RejectNew for a stream that is created with compaction.
	// One of DropOldest, RejectNew.
	OnFull string `json:"on_full,omitempty"`
	// Whether the stream has Kafka's cleanup.policy=compact. It cannot have a size or age limit, and keeps all records unless compaction is enabled.
	Compact bool `json:"compact,omitempty"`
}

// Compaction configures the removal of records that a later record with the same key supersedes.
type Compaction struct {
	// Whether to remove superseded records. They cannot be recovered.
	Enabled bool `json:"enabled,omitempty"`
	// Age below which a record is not compacted.
	MinLag Duration `json:"min_lag,omitzero"`
	// Age at which a record is due for compaction. If unset, compaction waits until enough of the log is new.
	MaxLag Duration `json:"max_lag,omitzero"`
	// Time for which a tombstone remains after compaction has reached it. Defaults to 24h.
	TombstoneLifetime Duration `json:"tombstone_lifetime,omitzero"`
	// Whether compaction stays off when a Kafka client sets a compact cleanup.policy. Enabling compaction clears it.
	OptOut bool `json:"opt_out,omitempty"`
}

// Queue limits how far each subscription may lag behind its shard. Unset fields use the broker's defaults.
type Queue struct {
	// Maximum lag in frames.
	Entries int `json:"entries,omitempty"`
	// Maximum lag in bytes.
	Bytes int64 `json:"bytes,omitempty"`
	// Action at the lag limit. Memory streams cannot use CatchUp.
	// One of DropNew, Block, CatchUp.
	OnFull string `json:"on_full,omitempty"`
}

// Fsync is a log's sync policy. Unset fields use the broker's defaults.
type Fsync struct {
	// Whether to sync before each acknowledgement or periodically.
	// One of Always, Interval.
	Mode string `json:"mode,omitempty"`
	// Sync interval. Requires mode Interval.
	Every Duration `json:"every,omitzero"`
}

// Database is the location of a Postgres stream's records.
type Database struct {
	// File that contains the connection string. It must exist on every broker.
	DSNFile string `json:"dsn_file,omitempty"`
	// Stream name in the database. Defaults to the Felix stream name.
	Stream string `json:"stream,omitempty"`
}

// Owner is the FelixStream that owns a stream. An empty value means no owner.
type Owner struct {
	// Kubernetes namespace.
	Namespace string `json:"namespace,omitempty"`
	// Object name.
	Name string `json:"name,omitempty"`
	// Object UID, which changes when the object is recreated.
	UID string `json:"uid,omitempty"`
}

// StreamSpec is the name and settings of a stream.
type StreamSpec struct {
	Name

	// Number of shards, up to 256. Defaults to 1.
	Shards uint32 `json:"shards,omitempty"`
	// Storage mode. Defaults to cluster.default_durability, or else to Quorum in a cluster with the defaults of 0.6, or else to Durable. Quorum requires a cluster. Immutable.
	// One of Memory, Durable, Quorum, Postgres.
	Durability string `json:"durability,omitempty"`
	// Mapping from key to shard. Defaults to modulo. Immutable.
	// One of modulo, jump_hash, murmur2, crc32.
	Routing string `json:"routing,omitempty"`
	// Retention limits.
	Retention Retention `json:"retention,omitzero"`
	// Lag limits for subscriptions.
	Queue Queue `json:"queue,omitzero"`
	// Size of each shard's in-memory tail ring, 64 KiB to 16 GiB. Defaults to the broker's setting.
	TailBytes int64 `json:"tail_bytes,omitempty"`
	// Sync policy. Durable streams only.
	Fsync Fsync `json:"fsync,omitzero"`
	// Database location. Postgres streams only. Immutable.
	Database Database `json:"database,omitzero"`
	// Compression of delivered records. Defaults to none.
	// One of none, zstd.
	Compression string `json:"compression,omitempty"`
	// Compression that brokers apply to uncompressed batches before storing them. Defaults to none. Durable and Quorum streams only.
	// One of none, zstd.
	StorageCompression string `json:"storage_compression,omitempty"`
	// Key compaction. Durable and Quorum streams only.
	Compaction Compaction `json:"compaction,omitzero"`
	// Further Kafka topic settings, as sorted NAME=VALUE entries separated by semicolons. Only Kafka clients change them.
	TopicConfig string `json:"topic_config,omitempty"`
	// Limits of a cache. Set only in backups and restores, which represent a cache as a stream named "cache~NAME".
	Cache CacheLimits `json:"cache,omitzero"`
	// Owning FelixStream. Setting it requires permission to change the cluster.
	Owner Owner `json:"owner,omitzero"`
}

// StreamChange is an update to a stream. Each field that is set replaces that whole setting.
type StreamChange struct {
	// New shard count. Cannot decrease.
	Shards *uint32 `json:"shards,omitempty"`
	// New retention policy.
	Retention *Retention `json:"retention,omitempty"`
	// New lag limits.
	Queue *Queue `json:"queue,omitempty"`
	// New tail ring size per shard.
	TailBytes *int64 `json:"tail_bytes,omitempty"`
	// New sync policy.
	Fsync *Fsync `json:"fsync,omitempty"`
	// New compression.
	// One of none, zstd.
	Compression *string `json:"compression,omitempty"`
	// New storage compression. It applies to new records.
	// One of none, zstd.
	StorageCompression *string `json:"storage_compression,omitempty"`
	// New compaction settings.
	Compaction *Compaction `json:"compaction,omitempty"`
	// Cache contains a cache's new size limits. It is set only by CacheChange.Entry.
	Cache *CacheLimits `json:"-"`
	// New owner. An empty value removes the owner.
	Owner *Owner `json:"owner,omitempty"`
	// Precondition for the update.
	If StreamCondition `json:"if,omitzero"`
}

// StreamCondition is a precondition checked atomically with a change. A mismatch returns code conflict.
type StreamCondition struct {
	// Expected incarnation. Not checked if unset.
	Incarnation string `json:"incarnation,omitempty"`
	// Expected owner. Not checked if unset; an empty value requires no owner.
	Owner *Owner `json:"owner,omitempty"`
	// Expected compaction settings. Not checked if unset.
	Compaction *Compaction `json:"compaction,omitempty"`
	// Expected mirror epoch, which is 0 for a stream that never had a role. Not checked if unset. It requires format version 9.
	MirrorEpoch *uint64 `json:"mirror_epoch,omitempty"`
}

// Stream is a stream's settings and state.
type Stream struct {
	// Current settings.
	Spec StreamSpec `json:"spec"`
	// Random id that changes when the stream is recreated.
	Incarnation string `json:"incarnation"`
	// Creation time.
	CreatedAt time.Time `json:"created_at"`
	// State of each shard.
	Shards []Shard `json:"shards"`
	// Offset at which this incarnation begins in the database. Postgres streams only.
	FirstOffset uint64 `json:"first_offset,omitempty"`
	// Additions of shards since format version 7 was finalized, oldest first.
	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	// Shard count of an accepted addition that is not complete yet.
	PendingShards uint32 `json:"pending_shards,omitempty"`
	// Whether every key is in the shards that the routing selects, so that a subscription by key reads only those.
	Routed bool `json:"routed,omitempty"`
	// Why the stream is not routed. The wording may change between releases.
	UnroutedCause string `json:"unrouted_cause,omitempty"`
	// Size limit of each shard in bytes, if it is above the equal share of the stream's limit. It falls as the stream fills.
	ShardMaxBytes int64 `json:"shard_max_bytes,omitempty"`
	// Restore that created the stream, if any.
	Restore Restore `json:"restore,omitzero"`
	// Role in mirroring between clusters, if the stream has ever been a standby.
	Mirror Mirror `json:"mirror,omitzero"`
	// Counter that rises with each update since format version 8 was finalized. A standby has the version of its source.
	Version uint64 `json:"version,omitempty"`
	// Number of routing epochs that have ended. Each attempt to add shards ends one.
	EndedEpochs uint32 `json:"ended_epochs,omitempty"`
	// Next offset of each shard when the stream stopped being routed, if known.
	RoutedTails []uint64 `json:"routed_tails,omitempty"`
	// How publishers have placed keys since then.
	Placements []wire.KeyPlacement `json:"placements,omitempty"`
	// Hashes whose shards a subscription by key reads, beginning with the routing. Absent if it reads every shard.
	KeyHashes []string `json:"key_hashes,omitempty"`
	// Why a key can be in several shards at once, and the remedy. The wording may change between releases.
	KeyWarning string `json:"key_warning,omitempty"`
	// Warnings about records that an update discards or a new stream shares or does not replicate. Set only in the responses to those requests.
	Warnings []string `json:"warnings,omitempty"`
}

// Shard is the state of one shard.
type Shard struct {
	// Shard index, from 0.
	Shard uint32 `json:"shard"`
	// Oldest retained offset.
	OldestOffset uint64 `json:"oldest_offset"`
	// Offset of the next record.
	NextOffset uint64 `json:"next_offset"`
	// Number of offsets between OldestOffset and NextOffset that a restore or recovery skipped.
	GapOffsets uint64 `json:"gap_offsets,omitempty"`
	// Number of records stored without a key while the broker has served the shard. Subscriptions by key cannot receive them.
	KeylessRecords uint64 `json:"keyless_records,omitempty"`
	// Milliseconds since a mirror last copied from the source or found nothing to copy, at least 1. It is -1 if no mirror
	// has done so through the broker that serves the shard. Standbys only. Release 0.4.0 omits it.
	ConfirmedMillisAgo int64 `json:"confirmed_ms_ago,omitempty"`
	// Whether the shard is waiting for its first complete copy of the source's group positions. Standbys only.
	// Releases before 0.6.0 omit it.
	PositionsPending bool `json:"positions_pending,omitempty"`
	// Why the shard rejects records for lack of space, such as a full disk, and the remedy. It is set even if no publish
	// has failed. For a standby, it is why a promotion would not make it writable. Releases before 0.6.0 omit it.
	WriteError string `json:"write_error,omitempty"`
	// Size of the log in bytes.
	LogBytes int64 `json:"log_bytes"`
	// Size that the log would have without compression. Omitted if nothing is compressed.
	ExpandedBytes int64 `json:"expanded_bytes,omitempty"`
	// Progress of compaction. Omitted until the cleaner has examined the shard.
	Compaction ShardCompaction `json:"compaction,omitzero"`
	// Bytes in the tail ring.
	TailBytes int64 `json:"tail_bytes"`
	// Part of the tail ring that records occupy, without free space and the encodings cached for subscribers.
	TailRecordBytes int64 `json:"tail_record_bytes,omitempty"`
	// Number of subscriptions.
	Subscriptions int `json:"subscriptions"`
	// Number of keys and counters. Caches only.
	Keys int `json:"keys,omitempty"`
	// Bytes that count toward the cache's size limit. Caches only.
	CacheBytes int64 `json:"cache_bytes,omitempty"`
	// Memory of the shard's state on its leader, by kind, such as message_ids or dead_letters.
	StateBytes map[string]int64 `json:"state_bytes,omitempty"`
	// Raft group that replicates the shard. Quorum streams only.
	Group uint32 `json:"group,omitempty"`
	// Node id of the group's leader, if known.
	Leader string `json:"leader,omitempty"`
	// Node id of the broker that stores an unreplicated shard. Clusters only.
	Owner string `json:"owner,omitempty"`
	// Node id of the broker that the shard is migrating to.
	Moving string `json:"moving,omitempty"`
	// Whether the shard is pinned, so that rebalancing does not move it.
	Pinned bool `json:"pinned,omitempty"`
	// Brokers that store the shard. Clusters only.
	Replicas []string `json:"replicas,omitempty"`
	// Replicas known to be reachable and caught up.
	InSync []string `json:"in_sync,omitempty"`
	// Why the shard cannot be read or written, and the remedy.
	Error string `json:"error,omitempty"`
	// Machine-readable cause of some errors, "lost", "not_reported" or "follower_fault".
	Reason string `json:"reason,omitempty"`
	// Underlying cause of the error.
	Detail string `json:"detail,omitempty"`
	// Warning about a shard that is still usable.
	Note string `json:"note,omitempty"`
}

// Unreported reports whether the shard's offsets and sizes are unknown. They are then 0. A shard with an error can
// still have figures, as when its disk is full or only a follower has failed.
func (s Shard) Unreported() bool {
	return s.Error != "" && s.NextOffset == 0 && s.Reason != ReasonFollowerFault
}

// ReasonShardLost is the Reason of a Shard whose only copy is lost.
const ReasonShardLost = "lost"

// ReasonFollowerFault is the Reason of a Shard that works, and whose Error describes only the responding broker's replica.
const ReasonFollowerFault = "follower_fault"

// Subscription is the delivery state of one subscription.
type Subscription struct {
	// Identifier on this broker, as used in logs.
	ID uint64 `json:"id"`
	Name

	// Shard index.
	Shard uint32 `json:"shard"`
	// Client address.
	Remote string `json:"remote"`
	// Authenticated identity of the subscriber.
	Principal string `json:"principal"`
	// Keys and prefixes that the subscription selects, as text for people. A long filter is shortened. It is "hidden"
	// unless the caller may read the stream. Omitted if the subscription selects every record.
	KeyFilter string `json:"key_filter,omitempty"`
	// Whether the subscription receives only the latest record of each key.
	LatestPerKey bool `json:"latest_per_key,omitempty"`
	// Delivery state: "live" (sending new records from the tail ring), "behind" (replaying, or sending from the log),
	// "waiting" (idle) or "blocked" (stalled for at least 1 s).
	State string `json:"state"`
	// Action at the lag limit.
	// One of DropNew, Block, CatchUp.
	OnFull string `json:"on_full"`
	// First offset not yet sent.
	NextOffset uint64 `json:"next_offset"`
	// Lag in records.
	LagRecords uint64 `json:"lag_records"`
	// Lag in frames.
	LagEntries uint64 `json:"lag_entries"`
	// Lag in bytes.
	LagBytes uint64 `json:"lag_bytes"`
	// Records sent.
	Delivered uint64 `json:"delivered"`
	// Records dropped because of lag.
	Dropped uint64 `json:"dropped"`
	// Start time.
	Since time.Time `json:"since"`
	// Whether a follower serves the subscription.
	Follower bool `json:"follower,omitempty"`
	// Whether the broker proxies the subscription from the shard's leader.
	Proxied bool `json:"proxied,omitempty"`
	// Node id of the broker that serves the subscription. Only in a cluster-wide list.
	Node string `json:"node,omitempty"`
}

// Check is the result of one health check.
type Check struct {
	// Name of the check.
	Name string `json:"name"`
	// Whether the check passed.
	Ready bool `json:"ready"`
	// Failure cause or warning.
	Message string `json:"message,omitempty"`
}

// Readiness is the result of the readiness probe.
type Readiness struct {
	// Whether all checks passed.
	Ready bool `json:"ready"`
	// Individual results.
	Checks []Check `json:"checks"`
}
