package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Delivery configures how brokers deliver records to subscribers.
type Delivery struct {
	// Limits on how far a live subscriber can lag, and the action when it exceeds them. A FelixStream can override these
	// settings.
	// +optional
	// +kubebuilder:default={}
	SubscriberQueue SubscriberQueue `json:"subscriberQueue,omitzero"`

	// Duration after which the broker ends a subscription that has records pending but reads none. It applies under
	// every onFull policy. Defaults to 30s. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="30s"
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$`
	// +kubebuilder:validation:XValidation:rule="duration(self) > duration('0s')",message="delivery.slowConsumerTimeout must be greater than 0"
	SlowConsumerTimeout metav1.Duration `json:"slowConsumerTimeout,omitzero"`

	// Interval at which brokers check for new records in case a notification was missed. It also sets how often
	// PostgreSQL streams are polled. Defaults to 5s. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="5s"
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$`
	// +kubebuilder:validation:XValidation:rule="duration(self) > duration('0s')",message="delivery.pollInterval must be greater than 0"
	PollInterval metav1.Duration `json:"pollInterval,omitzero"`

	// Memory limits for records waiting to be sent to subscribers.
	// +optional
	// +kubebuilder:default={}
	Egress Egress `json:"egress,omitzero"`

	// Settings of the delivery lanes, the workers that notify subscriptions of new records.
	// +optional
	// +kubebuilder:default={}
	Lanes Lanes `json:"lanes,omitzero"`

	// Limits for combining small publishes into one frame for delivery.
	// +optional
	// +kubebuilder:default={}
	FanoutBatch FanoutBatch `json:"fanoutBatch,omitzero"`

	// Size in bytes of each shard's tail ring, the in-memory buffer of its newest records. Subscribers within the ring
	// are served without disk reads. A FelixStream can override it. Defaults to 64Mi. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="64Mi"
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="delivery.replayRingMaxBytes must be greater than 0"
	ReplayRingMaxBytes resource.Quantity `json:"replayRingMaxBytes,omitzero"`
}

// SubscriberQueue limits how far a live subscriber can lag.
type SubscriberQueue struct {
	// Maximum number of published batches by which a subscriber can lag before onFull applies. Defaults to 4096.
	// Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=4096
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1048576
	Capacity int32 `json:"capacity,omitempty"`

	// Maximum number of bytes by which a subscriber can lag before onFull applies. Must not exceed
	// egress.maxBytesPerConnection. Defaults to 128Mi. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="128Mi"
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="subscriberQueue.maxBytes must be greater than 0"
	MaxBytes resource.Quantity `json:"maxBytes,omitzero"`

	// Action when a subscriber exceeds capacity or maxBytes. DropNew ends the subscription with an offset to resume
	// from, or skips to the newest record if the client does not support that. Block applies backpressure to publishers.
	// CatchUp serves the subscriber from the log. CatchUp requires spec.storage or spec.upstream. For a relay pool, the
	// operator replaces Block in this field with DropNew. Defaults to DropNew. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=DropNew
	OnFull QueuePolicy `json:"onFull,omitempty"`
}

// QueuePolicy specifies the action when a subscriber exceeds its queue limits.
//
// +kubebuilder:validation:Enum=DropNew;Block;CatchUp
type QueuePolicy string

// Queue policies.
const (
	QueueDropNew QueuePolicy = "DropNew"
	QueueBlock   QueuePolicy = "Block"
	QueueCatchUp QueuePolicy = "CatchUp"
)

// Egress limits the memory used by records waiting to be sent.
type Egress struct {
	// Maximum number of bytes read from logs but not yet sent, across all subscriptions of one connection. Defaults to
	// 256Mi. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="256Mi"
	MaxBytesPerConnection resource.Quantity `json:"maxBytesPerConnection,omitzero"`
}

// Lanes configures the workers that notify subscriptions of new records.
type Lanes struct {
	// Number of delivery lanes per broker. Defaults to 4. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=4
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=64
	Count int32 `json:"count,omitempty"`

	// Method of assigning subscriptions to lanes. SubscriberIDHash hashes the subscription ID. ConnectionIDHash hashes
	// the connection ID. RoundRobinPin assigns lanes in rotation. Auto uses the broker's default, SubscriberIDHash.
	// Defaults to Auto. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=Auto
	ShardPolicy LanePolicy `json:"shardPolicy,omitempty"`

	// If true, all subscriptions of a connection use the lane of its first subscription. Defaults to true. Changing it
	// restarts the brokers.
	// +optional
	// +kubebuilder:default=true
	SingleWriterPerConnection *bool `json:"singleWriterPerConnection,omitempty"`
}

// LanePolicy specifies how subscriptions are assigned to lanes.
//
// +kubebuilder:validation:Enum=Auto;SubscriberIDHash;ConnectionIDHash;RoundRobinPin
type LanePolicy string

// Lane policies.
const (
	LaneAuto             LanePolicy = "Auto"
	LaneSubscriberIDHash LanePolicy = "SubscriberIDHash"
	LaneConnectionIDHash LanePolicy = "ConnectionIDHash"
	LaneRoundRobinPin    LanePolicy = "RoundRobinPin"
)

// FanoutBatch limits how small publishes are combined into one frame for delivery.
type FanoutBatch struct {
	// Maximum number of records combined into one frame. Defaults to 64. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=64
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65536
	MaxEvents int32 `json:"maxEvents,omitempty"`

	// Maximum number of bytes combined into one frame. Must not exceed subscriberQueue.maxBytes. The operator caps it at
	// the frame limit, just under 16Mi. Defaults to 256Ki. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="256Ki"
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="fanoutBatch.maxBytes must be greater than 0"
	MaxBytes resource.Quantity `json:"maxBytes,omitzero"`

	// Longest time that the records of a busy shard wait to share a write to a subscriber, up to 1s. A lone record is
	// sent at once. 0s disables the wait. Defaults to 200us. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default="200us"
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('0s') && duration(self) <= duration('1s')",message="fanoutBatch.flushDelay must be between 0s and 1s"
	FlushDelay *metav1.Duration `json:"flushDelay,omitempty"`
}
