package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Compaction configures the removal of records that a later record with the same key supersedes.
//
// +kubebuilder:validation:XValidation:rule="!has(self.minLag) || !has(self.maxLag) || duration(self.minLag) <= duration(self.maxLag)",message="compaction.maxLag must be at least minLag"
type Compaction struct {
	// Whether brokers remove superseded records, which cannot be recovered. Can be changed.
	// +required
	Enabled bool `json:"enabled"`

	// Age below which a record is not compacted, as a duration such as 1h. Defaults to 0s. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('0s')",message="compaction.minLag must be a duration in h, m or s, and not negative"
	MinLag *metav1.Duration `json:"minLag,omitempty"`

	// Age at which a record is due for compaction, as a duration such as 24h. If unset, compaction waits until enough of
	// the log is new. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="duration(self) > duration('0s')",message="compaction.maxLag must be a positive duration in h, m or s"
	MaxLag *metav1.Duration `json:"maxLag,omitempty"`

	// Duration for which a tombstone remains after compaction has reached it. A subscriber that lags by more receives an
	// error or a gap, except over Kafka. Defaults to 24h. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="duration(self) > duration('0s')",message="compaction.tombstoneLifetime must be a positive duration in h, m or s"
	TombstoneLifetime *metav1.Duration `json:"tombstoneLifetime,omitempty"`
}
