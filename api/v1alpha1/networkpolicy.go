package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// NetworkPolicy configures the NetworkPolicy of a FelixBroker.
type NetworkPolicy struct {
	// If true, the operator deletes its NetworkPolicy, so that you can use your own or none. Can be changed.
	// +optional
	Disabled bool `json:"disabled,omitempty"`

	// Additional TCP ports to allow from any source, such as 15008 for Istio ambient mode or a sidecar's port. Can be
	// changed.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:Minimum=1
	// +kubebuilder:validation:items:Maximum=65535
	AdditionalPorts []int32 `json:"additionalPorts,omitempty"`

	// Sources that may connect to each port, in addition to the Felix pods that need the port. Unlike in a Kubernetes
	// NetworkPolicy, an empty list admits no additional source. Can be changed without restarting the brokers.
	// +optional
	From NetworkSources `json:"from,omitzero"`
}

// NetworkSources lists the sources that may connect to each port. An empty list differs from an unset one.
type NetworkSources struct {
	// Sources that may connect to the client port of all listeners. The brokers and relays in this namespace and the
	// client pods of kubectl felix are always admitted. If unset, all sources are admitted. Can be changed.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Client []NetworkPeer `json:"client,omitzero"`

	// Sources that may connect to the admin API. The operator's namespace, the brokers, backup Jobs and mirrors are
	// always admitted. If unset, no other source is admitted. Can be changed.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Admin []NetworkPeer `json:"admin,omitzero"`

	// Sources that may connect to the HTTP data API. An empty list closes the port. If unset, all sources are admitted.
	// Can be changed.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	HTTP []NetworkPeer `json:"http,omitzero"`

	// Sources that may connect to the Kafka port. An empty list closes the port. If unset, all sources are admitted. Can
	// be changed.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Kafka []NetworkPeer `json:"kafka,omitzero"`

	// Sources that may connect to the metrics and health port of the brokers and the mirror. The operator's namespace is
	// always admitted, and kubelet probes are not affected. If unset, all sources are admitted. Can be changed.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Metrics []NetworkPeer `json:"metrics,omitzero"`
}

// NetworkPeer is a source of connections, with the fields of a Kubernetes NetworkPolicyPeer.
//
// +kubebuilder:validation:XValidation:rule="has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))",message="a source must set either ipBlock or selectors, but not both"
type NetworkPeer struct {
	// Pods to admit. If unset, all pods of the selected namespaces are admitted.
	// +optional
	PodSelector *metav1.LabelSelector `json:"podSelector,omitempty"`

	// Namespaces of the pods. An empty selector matches all namespaces. If unset, the FelixBroker's namespace is used.
	// +optional
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`

	// Addresses to admit. Not allowed with a selector.
	// +optional
	IPBlock *IPBlock `json:"ipBlock,omitempty"`
}

// IPBlock is a range of IP addresses.
type IPBlock struct {
	// Network address and prefix length, such as 192.0.2.0/24.
	// +required
	// +kubebuilder:validation:MaxLength=43
	CIDR string `json:"cidr"`

	// Smaller ranges within cidr to exclude.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=43
	Except []string `json:"except,omitempty"`
}
