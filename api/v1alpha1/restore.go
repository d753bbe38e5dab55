package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Restore selects the backup from which a new cluster gets its streams.
type Restore struct {
	// Location from which the backup is read.
	// +required
	Source BackupLocation `json:"source"`

	// ID of the backup. Defaults to the newest backup or, with until, to the first one after that time.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	Backup string `json:"backup,omitempty"`

	// RFC 3339 time after which appended records are omitted. If unset, all records are restored.
	// +optional
	// +kubebuilder:validation:Format=date-time
	// +kubebuilder:validation:MaxLength=64
	Until string `json:"until,omitempty"`

	// Compute resources of the restore pod. If unset, it requests 50m CPU and 256Mi of memory and is limited to 1Gi.
	// +optional
	Resources Resources `json:"resources,omitzero"`

	// Time after which a restore Job is stopped and fails, including its retries. Changing it starts a new Job
	// that continues the restore. Defaults to 24h.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(s|m|h))+$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1m')",message="timeout must be at least 1m"
	Timeout metav1.Duration `json:"timeout,omitzero"`

	// Overrides for the restore pod. It inherits the brokers' labels, annotations, proxy variables, priority class, DNS
	// settings, security contexts and node placement.
	// +optional
	PodTemplate *JobPodTemplate `json:"podTemplate,omitempty"`
}

// Recovery requests a forced recovery from one surviving broker.
type Recovery struct {
	// ID of the cluster that lost quorum, from status.clusterID. It confirms the request and limits it to one recovery.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=128
	ClusterID string `json:"clusterID"`

	// Name of the pod whose volume becomes the only source of data.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Survivor string `json:"survivor"`

	// Counter that you increase to repeat a rejected request.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1000000
	Attempt int32 `json:"attempt,omitempty"`
}

// OperationStatus is the progress of a restore or a forced recovery.
type OperationStatus struct {
	// Pending means not started, Running means in progress, Completed means successful, and Failed means that you must
	// intervene.
	// +required
	Phase OperationPhase `json:"phase"`

	// Details of the phase, including the last error.
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message,omitempty"`
}

// RecoveryStatus is the operator's decision on a recovery request, and the progress of the recovery.
type RecoveryStatus struct {
	OperationStatus `json:",inline"`

	// The value of spec.recovery that this status describes.
	// +required
	Request Recovery `json:"request"`
}

// OperationPhase is the phase of a restore or a forced recovery.
//
// +kubebuilder:validation:Enum=Pending;Running;Completed;Failed
type OperationPhase string

// Phases of a restore or a forced recovery.
const (
	OperationPending   OperationPhase = "Pending"
	OperationRunning   OperationPhase = "Running"
	OperationCompleted OperationPhase = "Completed"
	OperationFailed    OperationPhase = "Failed"
)

// Restoring reports whether spec.restore is set and has not completed.
func (b *FelixBroker) Restoring() bool {
	return b.Spec.Restore != nil && (b.Status.Restore == nil || b.Status.Restore.Phase != OperationCompleted)
}

// RecoveryPhase returns the phase of the request in spec.recovery, or "" if there is none.
func (b *FelixBroker) RecoveryPhase() OperationPhase {
	switch s := b.Status.Recovery; {
	case b.Spec.Recovery == nil:
		return ""
	case s == nil || s.Request != *b.Spec.Recovery:
		return OperationPending
	default:
		return s.Phase
	}
}
