package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// MaxShardStatuses is the maximum number of shards listed in a FelixStream's status. ShardSummary counts all shards.
const MaxShardStatuses = 64

// FelixStreamStatus is the observed state of a FelixStream. Offsets and sizes are refreshed periodically.
type FelixStreamStatus struct {
	// The metadata.generation that this status describes.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// ID of this incarnation of the stream. It changes if the stream is deleted from the brokers and recreated.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	StreamID string `json:"streamID,omitempty"`

	// Full name that clients use, as TENANT/NAMESPACE/STREAM.
	// +optional
	// +kubebuilder:validation:MaxLength=400
	WireName string `json:"wireName,omitempty"`

	// Set if publishers select the shards of keys with different hashes. Kafka consumers and ordered groups can then see
	// a key in several shards. The text names the remedy.
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	KeyWarning string `json:"keyWarning,omitempty"`

	// Highest number of replicas of any shard of the stream.
	// +optional
	ReplicationFactor int32 `json:"replicationFactor,omitempty"`

	// Total log size of all shards in bytes, counting one replica of each. Unset while the size of a shard is unknown.
	// +optional
	Bytes *resource.Quantity `json:"bytes,omitempty"`

	// Size limit that is in effect, in bytes.
	// +optional
	MaxBytes *resource.Quantity `json:"maxBytes,omitempty"`

	// Summary of the conditions for kubectl get: Applied, Differs, Standby, Drill, Reconciling, Rejected, Stalled or Hibernated.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	State string `json:"state,omitempty"`

	// Observed state of the first 64 shards.
	// +optional
	// +listType=map
	// +listMapKey=shard
	// +kubebuilder:validation:MaxItems=64
	Shards []ShardStatus `json:"shards,omitempty"`

	// Shard counts for the whole stream.
	// +optional
	ShardSummary *ShardSummary `json:"shardSummary,omitempty"`

	// Hash of the settings last confirmed by the brokers. The operator uses it to detect drift.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	Applied string `json:"applied,omitempty"`

	// Settings that the brokers last confirmed for the entries of spec.groups.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	Groups []ConsumerGroupStatus `json:"groups,omitempty"`

	// Up to 128 groups that were removed from spec.groups and may still have the settings of their entries.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=128
	// +kubebuilder:validation:items:MaxLength=255
	RemovedGroups []string `json:"removedGroups,omitempty"`

	// Current conditions: Ready, InSync, ConfigApplied, Placed, Supported, Reconciling, Stalled and MatchesSpec. Also
	// DatabaseReachable with durability Postgres, and GroupsApplied if spec.groups has entries.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=32
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ShardStatus is the observed state of one shard.
type ShardStatus struct {
	// Index of the shard, starting at 0.
	// +required
	Shard int32 `json:"shard"`

	// Node ID of the broker that leads or owns the shard. Unset if there is none.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	Leader string `json:"leader,omitempty"`

	// Node IDs of the brokers that store the shard.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	Replicas []string `json:"replicas,omitempty"`

	// Number of in-sync replicas.
	// +optional
	InSync int32 `json:"inSync"`

	// Offset of the oldest retained record. Omitted when 0.
	// +optional
	FirstSeq int64 `json:"firstSeq,omitempty"`

	// Last offset written to the shard. Omitted when 0.
	// +optional
	LastSeq int64 `json:"lastSeq,omitempty"`

	// Size of the shard's log in bytes.
	// +optional
	Bytes int64 `json:"bytes,omitempty"`
}

// ShardSummary counts the shards of a stream by state.
type ShardSummary struct {
	// Total number of shards.
	// +optional
	Total int32 `json:"total"`
	// Number of shards that have a leader or owner. A PostgreSQL shard is counted unless it reports an error.
	// +optional
	Led int32 `json:"led"`
	// Number of shards whose replicas are all in sync.
	// +optional
	InSync int32 `json:"inSync"`
}
