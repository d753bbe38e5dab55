package admin

import "time"

// Limits on the lists in a ClusterStatus. Further items are omitted.
const (
	MaxPinnedShards  = 1000
	MaxMemoryStreams = 5 // for each broker
)

// Rebalancing is the cluster-wide state of rebalancing.
type Rebalancing struct {
	// Whether automatic rebalancing is turned on.
	Automatic bool `json:"automatic"`
	// End of the pause in automatic rebalancing that follows a cancellation. Omitted if there is no pause.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// Latest requested rebalance, if there was one.
	Request *RebalanceRequest `json:"request,omitempty"`
}

// RebalanceRequest is a rebalance that an administrator started.
type RebalanceRequest struct {
	// Number of the request, from 1.
	ID uint64 `json:"id"`
	// Start time.
	Started time.Time `json:"started"`
	// End time. Omitted while the request is active.
	Ended time.Time `json:"ended,omitzero"`
	// Whether the request is still running.
	Active bool `json:"active"`
	// Whether the request was cancelled.
	Cancelled bool `json:"cancelled,omitempty"`
}

// Rebalance lists the moves that are running or planned, and explains the imbalance that they cannot remove.
type Rebalance struct {
	Rebalancing

	// Whether no move is running, waiting or postponed. Blocked moves may remain.
	Settled bool `json:"settled"`
	// Traffic of the busiest broker divided by the mean. Omitted if the traffic is unknown or negligible.
	Ratio float64 `json:"ratio,omitempty"`
	// Expected ratio after the moves.
	PlannedRatio float64 `json:"planned_ratio,omitempty"`
	// Running moves, then the others in the order in which they will start.
	Moves []RebalanceMove `json:"moves"`
	// Reasons why the cluster cannot be balanced further.
	Limits []RebalanceLimit `json:"limits,omitempty"`
}

// RebalanceMove is the move of a shard, a group's replica or a group's leadership.
type RebalanceMove struct {
	// What is moved. One of shard, replica, leader.
	Kind string `json:"kind"`
	// Stream of the shard. Set only for a shard.
	Stream Name `json:"stream,omitzero"`
	// Shard index. 0 unless a shard is moved.
	Shard uint32 `json:"shard"`
	// Group number. 0 if a shard is moved.
	Group uint32 `json:"group"`
	// Node id of the source broker. Omitted for an additional replica.
	From string `json:"from,omitempty"`
	// Node id of the destination broker. Omitted if no broker can receive the move.
	To string `json:"to,omitempty"`
	// Estimated bytes to copy.
	Bytes int64 `json:"bytes"`
	// Bytes that the destination has stored so far.
	CopiedBytes int64 `json:"copied_bytes,omitempty"`
	// Client traffic that changes brokers, in bytes per second.
	Traffic int64 `json:"traffic,omitempty"`
	// Whether the move discards records, as it does for a Memory shard.
	DropsRecords bool `json:"drops_records,omitempty"`
	// Why the move is made. One of drain, repair, pin, count, traffic, storage, memory, balance.
	Reason string `json:"reason"`
	// One of running, waiting, blocked.
	State string `json:"state"`
	// Why the move is blocked, or the error of its last attempt.
	Problem string `json:"problem,omitempty"`
}

// Values of RebalanceMove.Kind.
const (
	MoveOfShard   = "shard"
	MoveOfReplica = "replica"
	MoveOfLeader  = "leader"
)

// Values of RebalanceMove.State.
const (
	MoveRunning = "running"
	MoveWaiting = "waiting"
	MoveBlocked = "blocked"
)

// RebalanceLimit is a reason why a cluster cannot be balanced further.
type RebalanceLimit struct {
	// One of hot_shard, groups, zones, pins, space, memory_full, memory_shards, shard_sizes, cool_down, paused, unfinalized, disabled.
	Kind string `json:"kind"`
	// Node id of the broker that the limit concerns, if there is one.
	Broker string `json:"broker,omitempty"`
	// Explanation.
	Message string `json:"message"`
}

// Values of RebalanceLimit.Kind.
const (
	LimitHotShard     = "hot_shard"     // one shard or group has more traffic than a broker's share
	LimitGroups       = "groups"        // there are too few groups for every broker to lead one
	LimitZones        = "zones"         // the zone spread forces replicas onto a broker
	LimitPins         = "pins"          // pinned shards or leaders overload a broker
	LimitSpace        = "space"         // the less loaded brokers lack disk space or memory
	LimitMemoryFull   = "memory_full"   // a broker's memory for shard state is full, and no move relieves it
	LimitMemoryShards = "memory_shards" // Memory shards overload a broker, and are not moved automatically
	LimitShardSizes   = "shard_sizes"   // the shards are too few or too uneven to divide more equally
	LimitCoolDown     = "cool_down"     // a useful move would reverse a recent one
	LimitPaused       = "paused"        // a broker is down, restarting or on an older release
	LimitUnfinalized  = "unfinalized"   // Durable shards are rebalanced only after the upgrade is finalized
	LimitDisabled     = "disabled"      // automatic rebalancing is off
)

// BrokerUsage is a broker's smoothed traffic and its storage, as placement measures them.
type BrokerUsage struct {
	// Bytes per second published to the shards that the broker owns or leads.
	IngressRate int64 `json:"ingress_rate"`
	// Bytes per second delivered from those shards.
	EgressRate int64 `json:"egress_rate"`
	// Whether the broker has served long enough for the rates to be representative.
	Steady bool `json:"steady"`
	// Bytes of shard logs on the broker, including replicas.
	StoredBytes int64 `json:"stored_bytes"`
	// Capacity of the data volume in bytes. Omitted if it is unknown.
	DiskTotal int64 `json:"disk_total,omitempty"`
	// Free bytes on the data volume.
	DiskFree int64 `json:"disk_free,omitempty"`
	// Whether shards use at least 95% of the memory allowed for them. Writes that add state may then fail.
	MemoryFull bool `json:"memory_full,omitempty"`
}

// PinnedShard is an unreplicated shard that rebalancing does not move.
type PinnedShard struct {
	Name

	// Shard index.
	Shard uint32 `json:"shard"`
	// Node id of the broker to which the shard is pinned. The shard may still be moving there.
	Node string `json:"node"`
}

// PinRequest is a request to pin a shard or a group's leader.
type PinRequest struct {
	// Identifier that the broker logs with the request, up to 128 bytes.
	RequestID string `json:"request_id,omitempty"`
	// Node id of the broker. Defaults to the current owner or leader.
	To string `json:"to,omitempty"`
	// Confirms that the records of a Memory shard are discarded. Required to move such a shard.
	DropRecords bool `json:"drop_records,omitempty"`
}
