package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Mirror configures the continuous copy of another Felix cluster's streams into standby streams.
type Mirror struct {
	// Name of a Secret whose key context.yaml is a context file for the source's admin API. The file can refer to the
	// Secret's other keys by relative path. kubectl felix mirror secret generates such a Secret.
	// +required
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`
	SourceSecret string `json:"sourceSecret"`

	// Streams to copy, as TENANT/NAMESPACE/NAME. If unset, all streams are copied, including new ones.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=1000
	// +kubebuilder:validation:items:MaxLength=800
	// +kubebuilder:validation:items:Pattern=`^[^/]+/[^/]+/[^/]+$`
	Streams []string `json:"streams,omitempty"`

	// If true, a new FelixStream creates its stream here instead of waiting for the mirror to copy it. When two clusters
	// mirror each other, set it only on the one that receives writes. It promotes nothing, and has no effect while all
	// mirrored streams here are standbys after a switch or a failover. Defaults to false.
	// +optional
	CreateStreams bool `json:"createStreams,omitempty"`

	// Compute resources of the mirror pod. If unset, it requests 50m CPU and 256Mi of memory and is limited to 1Gi.
	// +optional
	Resources Resources `json:"resources,omitzero"`

	// Overrides for the mirror pod, which inherits the same settings from the brokers as a backup pod.
	// +optional
	PodTemplate *JobPodTemplate `json:"podTemplate,omitempty"`
}

// MirrorAccess lets the mirrors of other clusters connect to the admin API. They must still authenticate.
//
// +kubebuilder:validation:XValidation:rule="has(self.sourceRanges) || has(self.namespaces)",message="mirrorAccess requires sourceRanges or namespaces"
type MirrorAccess struct {
	// Address ranges, in CIDR notation, that may connect through the Service BROKER-mirror-access. Include the load
	// balancer's range if it replaces client addresses. If unset, the Service is not created.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=43
	// +kubebuilder:validation:items:Pattern=`^[0-9a-f.:]+/[0-9]{1,3}$`
	SourceRanges []string `json:"sourceRanges,omitempty"`

	// Type of the Service, LoadBalancer or NodePort. A node port is served by the nodes that run a broker, and only the
	// NetworkPolicy restricts it to sourceRanges. Defaults to LoadBalancer.
	// +optional
	// +kubebuilder:validation:Enum=LoadBalancer;NodePort
	Type string `json:"type,omitempty"`

	// Annotations of the Service, for example to request a private load balancer. It must not terminate TLS.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	Annotations map[string]string `json:"annotations,omitempty"`

	// Namespaces of this Kubernetes cluster whose mirror pods may connect.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Namespaces []string `json:"namespaces,omitempty"`
}

// MirrorStatus summarizes the mirror's last report. A change of only the lag is written at most once a minute.
type MirrorStatus struct {
	// Number of streams that are, or are about to become, standbys in this cluster.
	// +optional
	Standby int32 `json:"standby"`

	// Number of mirrored streams that accept writes in this cluster.
	// +optional
	Writable int32 `json:"writable"`

	// Number of the source's streams and caches that are not fully copied. kubectl felix mirror status lists them.
	// +optional
	Unprotected int32 `json:"unprotected"`

	// Records that the standbys are known to lack, in total. Unset while the mirror does not report.
	// +optional
	LagRecords *int64 `json:"lagRecords,omitempty"`

	// Longest time in seconds since a standby was known to be complete. Unset while the mirror does not report.
	// +optional
	LagSeconds *int64 `json:"lagSeconds,omitempty"`

	// Time at which these values last changed.
	// +optional
	UpdateTime metav1.Time `json:"updateTime,omitzero"`
}
