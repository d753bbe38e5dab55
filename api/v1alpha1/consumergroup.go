package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// GroupPolicy is the default retry policy of consumer groups.
//
// +kubebuilder:validation:XValidation:rule="!has(self.backoff) || !has(self.maxBackoff) || duration(self.backoff) <= duration(self.maxBackoff)",message="maxBackoff must not be less than backoff"
type GroupPolicy struct {
	// Number of failed attempts after which a record becomes a dead letter. Defaults to 15. Can be changed.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxAttempts int32 `json:"maxAttempts,omitempty"`

	// Delay before the first retry of a record, as a duration from 1ms to 12h. It doubles with each failure, up to
	// maxBackoff. Defaults to 1s, or to maxBackoff if that is less. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1ms') && duration(self) <= duration('12h')",message="backoff must be between 1ms and 12h"
	Backoff *metav1.Duration `json:"backoff,omitempty"`

	// Longest delay between two attempts, as a duration from 1ms to 12h. Defaults to 1m, or to backoff if that is
	// greater. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1ms') && duration(self) <= duration('12h')",message="maxBackoff must be between 1ms and 12h"
	MaxBackoff *metav1.Duration `json:"maxBackoff,omitempty"`

	// Time for which a delivered record is hidden from other consumers, as a duration from 100ms to 12h. A record whose
	// consumer neither settles nor extends it in that time is delivered again. Defaults to 30s. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('100ms') && duration(self) <= duration('12h')",message="visibility must be between 100ms and 12h"
	Visibility *metav1.Duration `json:"visibility,omitempty"`
}

// ConsumerGroup is the desired configuration of a consumer group. The FelixBroker's groupPolicy replaces the defaults of
// its retry settings.
//
// +kubebuilder:validation:XValidation:rule="!has(self.backoff) || !has(self.maxBackoff) || duration(self.backoff) <= duration(self.maxBackoff)",message="maxBackoff must not be less than backoff"
type ConsumerGroup struct {
	// Name that consumers use to join the group, in up to 255 bytes without control characters.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:Pattern=`^[^\x00-\x1f\x7f-\x9f]*$`
	Name string `json:"name"`

	// Number of failed attempts after which a record becomes a dead letter. Defaults to 15. Can be changed.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxAttempts int32 `json:"maxAttempts,omitempty"`

	// Delay before the first retry of a record, as a duration from 1ms to 12h. It doubles with each failure, up to
	// maxBackoff. Defaults to 1s, or to maxBackoff if that is less. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1ms') && duration(self) <= duration('12h')",message="backoff must be between 1ms and 12h"
	Backoff *metav1.Duration `json:"backoff,omitempty"`

	// Longest delay between two attempts, as a duration from 1ms to 12h. Defaults to 1m, or to backoff if that is
	// greater. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1ms') && duration(self) <= duration('12h')",message="maxBackoff must be between 1ms and 12h"
	MaxBackoff *metav1.Duration `json:"maxBackoff,omitempty"`

	// Time for which a delivered record is hidden from other consumers, as a duration from 100ms to 12h. A record whose
	// consumer neither settles nor extends it in that time is delivered again. Defaults to 30s. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('100ms') && duration(self) <= duration('12h')",message="visibility must be between 100ms and 12h"
	Visibility *metav1.Duration `json:"visibility,omitempty"`

	// Whether at most one record per key is in progress, in offset order. Different keys are still processed in
	// parallel. Defaults to false. Can be changed.
	// +optional
	Ordered bool `json:"ordered,omitempty"`

	// Where the group begins if the operator creates it. Earliest is the oldest retained record. Latest skips the
	// existing records. Defaults to Earliest. Changing it does not move an existing group.
	// +optional
	// +kubebuilder:validation:Enum=Earliest;Latest
	Start string `json:"start,omitempty"`
}

// ConsumerGroupStatus is the configuration that the brokers last confirmed for an entry of spec.groups, including
// defaults.
type ConsumerGroupStatus struct {
	// Name of the group.
	// +required
	// +kubebuilder:validation:MaxLength=255
	Name string `json:"name"`

	// Number of failed attempts after which a record becomes a dead letter.
	// +optional
	MaxAttempts int64 `json:"maxAttempts,omitempty"`

	// Delay before the first retry of a record, as a duration.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	Backoff string `json:"backoff,omitempty"`

	// Longest delay between two attempts, as a duration.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	MaxBackoff string `json:"maxBackoff,omitempty"`

	// Time for which a delivered record is hidden from other consumers, as a duration.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	Visibility string `json:"visibility,omitempty"`

	// Whether the group is ordered by key. Omitted when false.
	// +optional
	Ordered bool `json:"ordered,omitempty"`

	// Hash of the entry that the brokers confirmed. The operator uses it to detect drift.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	Applied string `json:"applied,omitempty"`
}

// ConsumerGroups returns the entries of spec.groups. The field is a pointer so that FelixStreamSpec stays comparable.
func (s *FelixStream) ConsumerGroups() []ConsumerGroup {
	if s.Spec.Groups == nil {
		return nil
	}
	return *s.Spec.Groups
}
