package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FelixStream is a stream hosted by a FelixBroker in the same namespace.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:metadata:annotations={"argocd.argoproj.io/sync-options=Prune=false,Delete=false","kustomize.toolkit.fluxcd.io/prune=disabled"}
// +kubebuilder:resource:path=felixstreams,singular=felixstream,shortName=fxs,categories=felix
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Broker,type=string,JSONPath=`.spec.brokerRef.name`
// +kubebuilder:printcolumn:name=Durability,type=string,JSONPath=`.spec.durability`
// +kubebuilder:printcolumn:name=RF,type=integer,JSONPath=`.status.replicationFactor`,description="Replication factor"
// +kubebuilder:printcolumn:name=Shards,type=integer,JSONPath=`.status.shardSummary.total`
// +kubebuilder:printcolumn:name=Bytes,type=string,JSONPath=`.status.bytes`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Stream,type=string,priority=1,JSONPath=`.status.wireName`,description="Full name that clients use"
// +kubebuilder:printcolumn:name=Reason,type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.state`
// +kubebuilder:validation:XValidation:rule="has(self.spec.streamName) || size(self.metadata.name) <= 128",message="metadata.name is longer than the stream name limit of 128 characters; set spec.streamName"
type FelixStream struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Desired state of the stream.
	// +required
	Spec FelixStreamSpec `json:"spec"`
	// Most recently observed state of the stream. Set by the operator. Offsets and sizes are refreshed every five
	// minutes.
	// +optional
	// +kubebuilder:default={observedGeneration:0}
	Status FelixStreamStatus `json:"status,omitzero"`
}

// FelixStreamList is a list of FelixStreams.
//
// +kubebuilder:object:root=true
type FelixStreamList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []FelixStream `json:"items"`
}

// FelixStreamSpec is the desired state of a FelixStream.
//
// +kubebuilder:validation:XValidation:rule="has(self.streamName) == has(oldSelf.streamName)",message="streamName cannot be added or removed after creation"
// +kubebuilder:validation:XValidation:rule="has(self.tenant) == has(oldSelf.tenant)",message="tenant cannot be added or removed after creation"
// +kubebuilder:validation:XValidation:rule="(self.durability == 'Postgres') == has(self.postgres)",message="postgres is required with durability Postgres and not allowed otherwise"
// +kubebuilder:validation:XValidation:rule="self.durability != 'Postgres' || self.shards == 1",message="shards must be 1 with durability Postgres",fieldPath=.shards
// +kubebuilder:validation:XValidation:rule="self.durability != 'Memory' || !has(self.retention.maxAge) || has(self.retention.maxBytes)",message="retention.maxAge requires retention.maxBytes with durability Memory"
// +kubebuilder:validation:XValidation:rule="self.durability != 'Memory' || !has(self.subscriberQueue) || !has(self.subscriberQueue.onFull) || self.subscriberQueue.onFull != 'CatchUp'",message="onFull: CatchUp is not allowed with durability Memory, which has no log to read from",fieldPath=.subscriberQueue.onFull
// +kubebuilder:validation:XValidation:rule="!has(self.retention.onFull) || self.retention.onFull != 'RejectNew' || has(self.retention.maxBytes)",message="retention.onFull: RejectNew requires retention.maxBytes",fieldPath=.retention.onFull
// +kubebuilder:validation:XValidation:rule="oldSelf.hasValue() || self.durability != 'Postgres' || self.retention.onFull != 'RejectNew'",optionalOldSelf=true,message="retention.onFull: RejectNew is not supported with durability Postgres",fieldPath=.retention.onFull
// +kubebuilder:validation:XValidation:rule="!has(self.groups) || size(self.groups) == 0 || self.durability != 'Memory'",message="groups are not allowed with durability Memory, which has no log to read from",fieldPath=.groups
// +kubebuilder:validation:XValidation:rule="!has(self.retention.compact) || !self.retention.compact || (self.durability != 'Memory' && !has(self.retention.maxBytes) && !has(self.retention.maxAge))",message="retention.compact keeps all records, so it is not allowed with maxBytes, maxAge or durability Memory",fieldPath=.retention.compact
// +kubebuilder:validation:XValidation:rule="!has(self.compaction) || self.durability in ['Durable', 'Quorum']",message="compaction requires durability Durable or Quorum",fieldPath=.compaction
// +kubebuilder:validation:XValidation:rule="!has(self.storageCompression) || self.storageCompression == 'None' || self.durability in ['Durable', 'Quorum']",message="storageCompression requires durability Durable or Quorum",fieldPath=.storageCompression
type FelixStreamSpec struct {
	// FelixBroker that hosts the stream. It must not be a relay pool. Immutable.
	// +required
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="brokerRef cannot be changed"
	BrokerRef BrokerReference `json:"brokerRef"`

	// STREAM part of the name that clients use, TENANT/NAMESPACE/STREAM. Defaults to metadata.name. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="streamName cannot be changed"
	StreamName string `json:"streamName,omitempty"`

	// TENANT part of the name that clients use, TENANT/NAMESPACE/STREAM. Defaults to metadata.namespace, which is the
	// only value allowed with a FelixBroker in another namespace. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="tenant cannot be changed"
	Tenant string `json:"tenant,omitempty"`

	// NAMESPACE part of the name that clients use, TENANT/NAMESPACE/STREAM. It is unrelated to the Kubernetes namespace.
	// Defaults to "default". Immutable.
	// +optional
	// +kubebuilder:default=default
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="streamNamespace cannot be changed"
	StreamNamespace string `json:"streamNamespace,omitempty"`

	// Where a record is stored before it is acknowledged. Memory uses one broker's memory. Durable uses one broker's
	// disk, without replication. Quorum uses the disks of a majority of the shard's replicas. Postgres uses a PostgreSQL
	// database. Durable and Quorum require spec.storage on the FelixBroker. Defaults to Durable. Immutable.
	// +optional
	// +kubebuilder:default=Durable
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="durability cannot be changed"
	Durability Durability `json:"durability,omitempty"`

	// Whether the stream may be created with durability Durable, which has one copy, on a FelixBroker that could replicate
	// it. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false. Can be changed, and has no effect
	// on an existing stream.
	// +optional
	AcceptSingleCopy bool `json:"acceptSingleCopy,omitempty"`

	// Whether the stream may be created with compaction, retention.maxBytes and retention.onFull DropOldest, which together
	// can remove the current values of keys. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false.
	// Can be changed, and has no effect on an existing stream.
	// +optional
	AcceptKeyEviction bool `json:"acceptKeyEviction,omitempty"`

	// Database that stores the stream. Required with durability Postgres and not allowed otherwise. Immutable.
	// +optional
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="postgres cannot be changed; to change the connection string, update the Secret"
	Postgres *Postgres `json:"postgres,omitempty"`

	// Number of shards (partitions). Records are ordered within a shard. Must be 1 with durability Postgres. Defaults to
	// 1. Can be changed, but added shards remain: a lower count only withdraws an addition that has not completed.
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	Shards int32 `json:"shards,omitempty"`

	// Method that maps keys to shards. Modulo and JumpHash use Felix's hash, and JumpHash moves fewer keys when shards are
	// added. Murmur2 matches Kafka's Java client, and CRC32 matches librdkafka. Those two require format version 9, and
	// Felix clients and relays that support them. If unset, a new stream uses Modulo and an existing stream keeps its
	// routing. Immutable. The field can be added or removed, which does not change the stream.
	// +optional
	// +kubebuilder:validation:Enum=Modulo;JumpHash;Murmur2;CRC32
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="routing cannot be changed"
	Routing string `json:"routing,omitempty"`

	// Size and age limits of the stream. By default, records on disk or in PostgreSQL are retained indefinitely. Can be
	// changed.
	// +optional
	// +kubebuilder:default={}
	Retention Retention `json:"retention,omitzero"`

	// Size in bytes of each shard's tail ring, the in-memory buffer of its newest records. Defaults to the FelixBroker's
	// delivery.replayRingMaxBytes. The operator clamps it to between 64Ki and 16Gi. Can be changed.
	// +optional
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="replayRingMaxBytes must be greater than 0"
	ReplayRingMaxBytes *resource.Quantity `json:"replayRingMaxBytes,omitempty"`

	// Overrides of the FelixBroker's delivery.subscriberQueue for this stream. Can be changed.
	// +optional
	SubscriberQueue *StreamQueue `json:"subscriberQueue,omitempty"`

	// Compression of deliveries. With Zstd, brokers and relays compress each batch once for all clients that support it,
	// and other clients receive plain frames. Defaults to None. Can be changed.
	// +optional
	// +kubebuilder:validation:Enum=None;Zstd
	Compression string `json:"compression,omitempty"`

	// Compression of stored records. With Zstd, brokers compress new batches before replicating and storing them. That
	// requires format version 8 and durability Durable or Quorum. It is initially None. If unset, unsetPolicy applies.
	// Can be changed.
	// +optional
	// +kubebuilder:validation:Enum=None;Zstd
	StorageCompression string `json:"storageCompression,omitempty"`

	// Key compaction, which retains the latest record of each key. Requires format version 8
	// and durability Durable or Quorum. It is initially disabled. If unset, unsetPolicy applies. Can be changed.
	// +optional
	Compaction *Compaction `json:"compaction,omitempty"`

	// List of up to 64 consumer groups that the operator creates and configures, keyed by name. Removing an entry
	// leaves the group and its position, and unsetPolicy applies to its settings. Other groups are not changed.
	// Requires format version 7 and is not allowed with durability Memory. The GroupsApplied condition reports the
	// result. Can be changed.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=64
	Groups *[]ConsumerGroup `json:"groups,omitempty"`

	// Effect of deleting this FelixStream. Retain leaves the stream and its records on the brokers, and a new
	// FelixStream of the same name adopts them. Delete also deletes the stream from the brokers, if they are reachable.
	// Defaults to Retain. Can be changed.
	// +optional
	// +kubebuilder:default=Retain
	DeletionPolicy StreamDeletionPolicy `json:"deletionPolicy,omitempty"`

	// Action when the stream already exists on the brokers and was not created by a FelixStream of this name. Fail
	// leaves the stream unchanged and reports AlreadyExists. Adopt takes ownership of the stream and its records, and
	// applies this spec. Defaults to Fail. Can be changed.
	// +optional
	// +kubebuilder:default=Fail
	AdoptionPolicy AdoptionPolicy `json:"adoptionPolicy,omitempty"`

	// Action when the stream or a group in spec.groups is changed or deleted directly on the brokers. Correct restores
	// the settings, and recreates a deleted stream empty and a deleted group at its start. Report only sets a condition
	// with reason Drifted. Defaults to Correct. Can be changed.
	// +optional
	// +kubebuilder:default=Correct
	DriftPolicy DriftPolicy `json:"driftPolicy,omitempty"`

	// Effect of omitting compaction, storageCompression or retention.compact, and of removing an entry from groups. Keep
	// leaves the setting on the brokers, and the MatchesSpec condition names it. Reset restores its initial value, so
	// that applying an earlier manifest undoes a change. Defaults to Keep. Can be changed.
	// +optional
	UnsetPolicy UnsetPolicy `json:"unsetPolicy,omitempty"`
}

// Durability specifies where a record is stored before it is acknowledged.
//
// +kubebuilder:validation:Enum=Memory;Durable;Quorum;Postgres
type Durability string

// Durability levels.
const (
	DurabilityMemory   Durability = "Memory"
	DurabilityDurable  Durability = "Durable"
	DurabilityQuorum   Durability = "Quorum"
	DurabilityPostgres Durability = "Postgres"
)

// Postgres identifies the database of a stream with durability Postgres.
type Postgres struct {
	// Secret key that contains the connection string. The Secret must be in the same namespace and have the label
	// felix.dev/postgres: "true". The reference is immutable, but the Secret's contents can be changed.
	// +required
	// +kubebuilder:validation:XValidation:rule="oldSelf.hasValue() || size(bytes(self.name)) <= 251 && (!has(self.key) || size(bytes(self.name + self.key)) <= 254)",optionalOldSelf=true,message="postgres.secretRef is too long: the limit is 251 bytes for the name and 254 for name and key"
	SecretRef SecretKeyReference `json:"secretRef"`

	// Name of the stream in the database. Defaults to spec.streamName, or to metadata.name if that is unset. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	Stream string `json:"stream,omitempty"`
}

// LabelPostgres is the label that, with the value "true", allows FelixStreams to use a Secret. The operator copies
// connection strings to brokers only from Secrets with this label.
const LabelPostgres = "felix.dev/postgres"

// DefaultPostgresKey is the default Secret key of a connection string.
const DefaultPostgresKey = "uri"

// Retention limits the size of a stream and the age of its records.
type Retention struct {
	// Maximum size of the stream in bytes, divided among its shards. If unset, retention applies no size limit.
	// Can be changed.
	// +optional
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="retention.maxBytes must be greater than 0"
	MaxBytes *resource.Quantity `json:"maxBytes,omitempty"`

	// Age after which records are deleted, as a duration such as 168h (7 days). If unset, there is no age limit. With
	// durability Memory, it requires maxBytes. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule=`self.matches(r'^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$')`,message="retention.maxAge must be a duration in h, m or s; for 7 days, write 168h"
	// +kubebuilder:validation:XValidation:rule="self.matches('[dwy]') || duration(self) >= duration('1s')",message="retention.maxAge must be at least 1s"
	MaxAge *metav1.Duration `json:"maxAge,omitempty"`

	// Action when a shard reaches its share of maxBytes. DropOldest deletes the oldest records. RejectNew rejects
	// publishes until space is available. RejectNew requires maxBytes and is not supported with durability Postgres,
	// where applications can append without a broker. Defaults to DropOldest. Can be changed.
	// +optional
	// +kubebuilder:default=DropOldest
	OnFull RetentionPolicy `json:"onFull,omitempty"`

	// Whether the stream reports cleanup.policy=compact to Kafka clients. Without spec.compaction, such a stream keeps
	// all its records. True requires format version 7, and is not allowed with maxBytes, maxAge or durability Memory. It is
	// initially false. If unset, unsetPolicy applies, and limits are not applied to a stream that stays compact. Can be
	// changed.
	// +optional
	Compact *bool `json:"compact,omitempty"`
}

// RetentionPolicy specifies the action when a shard reaches its size limit.
//
// +kubebuilder:validation:Enum=DropOldest;RejectNew
type RetentionPolicy string

// Retention policies.
const (
	RetentionDropOldest RetentionPolicy = "DropOldest"
	RetentionRejectNew  RetentionPolicy = "RejectNew"
)

// StreamQueue overrides the subscriber queue settings for one stream.
type StreamQueue struct {
	// Maximum number of published batches by which a subscriber can lag before onFull applies. Defaults to the
	// FelixBroker's delivery.subscriberQueue.capacity. Can be changed.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1048576
	Capacity *int32 `json:"capacity,omitempty"`

	// Maximum number of bytes by which a subscriber can lag before onFull applies. Defaults to the FelixBroker's
	// delivery.subscriberQueue.maxBytes. Can be changed.
	// +optional
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="subscriberQueue.maxBytes must be greater than 0"
	MaxBytes *resource.Quantity `json:"maxBytes,omitempty"`

	// Action when a subscriber exceeds capacity or maxBytes. DropNew ends the subscription with an offset to resume
	// from, or skips to the newest record if the client does not support that. Block applies backpressure to publishers.
	// CatchUp serves the subscriber from the log. CatchUp is not allowed with durability Memory. Defaults to the
	// FelixBroker's delivery.subscriberQueue.onFull. Can be changed.
	// +optional
	OnFull QueuePolicy `json:"onFull,omitempty"`
}

// StreamDeletionPolicy specifies whether deleting a FelixStream also deletes the stream from the brokers.
//
// +kubebuilder:validation:Enum=Retain;Delete
type StreamDeletionPolicy string

// Deletion policies of a FelixStream.
const (
	StreamRetain StreamDeletionPolicy = "Retain"
	StreamDelete StreamDeletionPolicy = "Delete"
)

// AdoptionPolicy specifies whether a FelixStream takes ownership of an existing stream.
//
// +kubebuilder:validation:Enum=Fail;Adopt
type AdoptionPolicy string

// Adoption policies.
const (
	AdoptionFail  AdoptionPolicy = "Fail"
	AdoptionAdopt AdoptionPolicy = "Adopt"
)

// DriftPolicy specifies the action when a stream on the brokers no longer matches its FelixStream.
//
// +kubebuilder:validation:Enum=Correct;Report
type DriftPolicy string

// Drift policies.
const (
	DriftCorrect DriftPolicy = "Correct"
	DriftReport  DriftPolicy = "Report"
)

// UnsetPolicy specifies whether a stream keeps a setting that its FelixStream omits.
//
// +kubebuilder:validation:Enum=Keep;Reset
type UnsetPolicy string

// Unset policies.
const (
	UnsetKeep  UnsetPolicy = "Keep"
	UnsetReset UnsetPolicy = "Reset"
)
