package v1alpha1

import "k8s.io/apimachinery/pkg/runtime"

// JobPodTemplate contains overrides that are merged into the pod of a backup, restore or mirror.
type JobPodTemplate struct {
	// Additional pod labels. They cannot override the operator's labels.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	Labels map[string]string `json:"labels,omitempty"`

	// Additional pod annotations. They override those inherited from the brokers.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	Annotations map[string]string `json:"annotations,omitempty"`

	// Strategic merge patch applied to the pod spec. Settings of the container "felix" apply to every step of the Job.
	// The patch cannot add containers other than init containers, or change the ServiceAccount or the arguments.
	// +optional
	// +kubebuilder:validation:Type=object
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:pruning:PreserveUnknownFields
	Spec *runtime.RawExtension `json:"spec,omitempty"`
}
