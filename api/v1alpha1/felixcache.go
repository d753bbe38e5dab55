package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FelixCache is a key-value cache hosted by a FelixBroker in the same namespace.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:metadata:annotations={"argocd.argoproj.io/sync-options=Prune=false,Delete=false","kustomize.toolkit.fluxcd.io/prune=disabled"}
// +kubebuilder:resource:path=felixcaches,singular=felixcache,shortName=fxc,categories=felix
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Broker,type=string,JSONPath=`.spec.brokerRef.name`
// +kubebuilder:printcolumn:name=Durability,type=string,JSONPath=`.spec.durability`
// +kubebuilder:printcolumn:name=RF,type=integer,JSONPath=`.status.replicationFactor`,description="Replication factor"
// +kubebuilder:printcolumn:name=Shards,type=integer,JSONPath=`.status.shardSummary.total`
// +kubebuilder:printcolumn:name=Limit,type=string,JSONPath=`.status.maxBytes`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Cache,type=string,priority=1,JSONPath=`.status.wireName`,description="Full name that clients use"
// +kubebuilder:printcolumn:name=Reason,type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.state`
// +kubebuilder:validation:XValidation:rule="has(self.spec.cacheName) || size(self.metadata.name) <= 128",message="metadata.name is longer than the cache name limit of 128 characters; set spec.cacheName"
type FelixCache struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Desired state of the cache.
	// +required
	Spec FelixCacheSpec `json:"spec"`
	// Most recently observed state of the cache. Set by the operator. Offsets and sizes are refreshed every five
	// minutes.
	// +optional
	// +kubebuilder:default={observedGeneration:0}
	Status FelixCacheStatus `json:"status,omitzero"`
}

// FelixCacheList is a list of FelixCaches.
//
// +kubebuilder:object:root=true
type FelixCacheList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []FelixCache `json:"items"`
}

// FelixCacheSpec is the desired state of a FelixCache.
//
// +kubebuilder:validation:XValidation:rule="has(self.cacheName) == has(oldSelf.cacheName)",message="cacheName cannot be added or removed after creation"
// +kubebuilder:validation:XValidation:rule="has(self.tenant) == has(oldSelf.tenant)",message="tenant cannot be added or removed after creation"
// +kubebuilder:validation:XValidation:rule="quantity(string(self.maxBytes)).sub(self.shards * 4096).compareTo(quantity('0')) >= 0 && quantity(string(self.maxBytes)).sub(self.shards * 268435456).compareTo(quantity('0')) <= 0",message="maxBytes must be between 4Ki and 256Mi per shard",fieldPath=.maxBytes
type FelixCacheSpec struct {
	// FelixBroker that hosts the cache. It must not be a relay pool. Immutable.
	// +required
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="brokerRef cannot be changed"
	BrokerRef BrokerReference `json:"brokerRef"`

	// CACHE part of the name that clients use, TENANT/NAMESPACE/CACHE. Defaults to metadata.name. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cacheName cannot be changed"
	CacheName string `json:"cacheName,omitempty"`

	// TENANT part of the name that clients use, TENANT/NAMESPACE/CACHE. Defaults to metadata.namespace, which is the
	// only value allowed with a FelixBroker in another namespace. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="tenant cannot be changed"
	Tenant string `json:"tenant,omitempty"`

	// NAMESPACE part of the name that clients use, TENANT/NAMESPACE/CACHE. It is unrelated to the Kubernetes namespace.
	// Defaults to "default". Immutable.
	// +optional
	// +kubebuilder:default=default
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cacheNamespace cannot be changed"
	CacheNamespace string `json:"cacheNamespace,omitempty"`

	// Where a write is stored before it is acknowledged. Durable uses one broker's disk, without replication. Quorum uses
	// the disks of a majority of the shard's replicas. Both require spec.storage on the FelixBroker. Defaults to Durable.
	// Immutable.
	// +optional
	// +kubebuilder:default=Durable
	// +kubebuilder:validation:Enum=Durable;Quorum
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="durability cannot be changed"
	Durability string `json:"durability,omitempty"`

	// Whether the cache may be created with durability Durable, which has one copy, on a FelixBroker that could replicate
	// it. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false. Can be changed, and has no effect
	// on an existing cache.
	// +optional
	AcceptSingleCopy bool `json:"acceptSingleCopy,omitempty"`

	// Number of shards among which keys are distributed. Defaults to 1. Immutable.
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="shards cannot be changed"
	Shards int32 `json:"shards,omitempty"`

	// Maximum size in bytes of the keys, values and counters, divided equally among the shards. Each replica holds its
	// shard in memory. A full shard rejects writes that would grow it. Defaults to 64Mi. Can be changed.
	// +optional
	// +kubebuilder:default="64Mi"
	MaxBytes *resource.Quantity `json:"maxBytes,omitempty"`

	// Bytes of changes that each shard retains on disk, so that an interrupted watch can resume without a new snapshot.
	// Defaults to 8Mi. Can be changed.
	// +optional
	// +kubebuilder:default="8Mi"
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('64Ki')) && !quantity(string(self)).isGreaterThan(quantity('1Ti'))",message="historyBytes must be between 64Ki and 1Ti"
	HistoryBytes *resource.Quantity `json:"historyBytes,omitempty"`

	// Effect of deleting this FelixCache. Retain leaves the cache and its contents on the brokers, and a new
	// FelixCache of the same name adopts them. Delete also deletes the cache from the brokers, if they are reachable.
	// Defaults to Retain. Can be changed.
	// +optional
	// +kubebuilder:default=Retain
	DeletionPolicy StreamDeletionPolicy `json:"deletionPolicy,omitempty"`

	// Action when the cache already exists on the brokers and was not created by a FelixCache of this name. Fail
	// leaves the cache unchanged and reports AlreadyExists. Adopt takes ownership of the cache and its contents, and
	// applies this spec. Defaults to Fail. Can be changed.
	// +optional
	// +kubebuilder:default=Fail
	AdoptionPolicy AdoptionPolicy `json:"adoptionPolicy,omitempty"`

	// Action when the cache is changed or deleted directly on the brokers. Correct restores the settings, and recreates
	// a deleted cache empty. Report only sets a condition with reason Drifted. Defaults to Correct. Can be changed.
	// +optional
	// +kubebuilder:default=Correct
	DriftPolicy DriftPolicy `json:"driftPolicy,omitempty"`
}

// FelixCacheStatus is the observed state of a FelixCache. Offsets and sizes are refreshed periodically.
type FelixCacheStatus struct {
	// The metadata.generation that this status describes.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// ID of this incarnation of the cache. It changes if the cache is deleted from the brokers and recreated.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	CacheID string `json:"cacheID,omitempty"`

	// Full name that clients use, as TENANT/NAMESPACE/CACHE.
	// +optional
	// +kubebuilder:validation:MaxLength=400
	WireName string `json:"wireName,omitempty"`

	// Highest number of replicas of any shard of the cache.
	// +optional
	ReplicationFactor int32 `json:"replicationFactor,omitempty"`

	// Total log size of all shards in bytes, counting one replica of each. Unset while the size of a shard is unknown.
	// +optional
	LogBytes *resource.Quantity `json:"logBytes,omitempty"`

	// Size limit that is in effect, in bytes.
	// +optional
	MaxBytes *resource.Quantity `json:"maxBytes,omitempty"`

	// Summary of the conditions for kubectl get: Applied, Differs, Reconciling, Rejected, Stalled or Hibernated.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	State string `json:"state,omitempty"`

	// Observed state of the first 64 shards.
	// +optional
	// +listType=map
	// +listMapKey=shard
	// +kubebuilder:validation:MaxItems=64
	Shards []ShardStatus `json:"shards,omitempty"`

	// Shard counts for the whole cache.
	// +optional
	ShardSummary *ShardSummary `json:"shardSummary,omitempty"`

	// Hash of the settings last confirmed by the brokers. The operator uses it to detect drift.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	Applied string `json:"applied,omitempty"`

	// Current conditions: Ready, InSync, ConfigApplied, Placed, Supported, Reconciling, Stalled and MatchesSpec.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=32
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// WireName returns the cache's full name, with defaults applied.
func (c *FelixCache) WireName() WireName {
	return WireName{Tenant: stringOr(c.Spec.Tenant, c.Namespace), Namespace: stringOr(c.Spec.CacheNamespace, "default"), Stream: stringOr(c.Spec.CacheName, c.Name)}
}
