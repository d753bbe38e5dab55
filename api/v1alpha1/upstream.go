package v1alpha1

// Upstream is the source of a relay pool's streams: a FelixBroker in the same namespace, or an address.
//
// +kubebuilder:validation:XValidation:rule="has(self.brokerRef) != has(self.address)",message="upstream must set either brokerRef or address, but not both"
// +kubebuilder:validation:XValidation:rule="has(self.address) == has(self.caBundle) && has(self.address) == has(self.tokenSecretRef)",message="caBundle and tokenSecretRef are required with address and not allowed otherwise"
// +kubebuilder:validation:XValidation:rule="has(self.brokerRef) == has(oldSelf.brokerRef)",message="upstream cannot be changed from brokerRef to address or back"
type Upstream struct {
	// Upstream FelixBroker in the same namespace. The relays authenticate to it with their own ServiceAccount. Set
	// exactly one of brokerRef and address. Immutable.
	// +optional
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="upstream.brokerRef cannot be changed"
	// +kubebuilder:validation:XValidation:rule="!has(self.__namespace__)",message="upstream.brokerRef cannot have a namespace; create the relay pool in the namespace of its upstream, or set upstream.address"
	BrokerRef *BrokerReference `json:"brokerRef,omitempty"`

	// HOST:PORT of an upstream broker or relay, which can be outside this Kubernetes cluster. Requires caBundle and
	// tokenSecretRef. Immutable.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=261
	// +kubebuilder:validation:Pattern=`^[^:/\s]+:[0-9]{1,5}$|^\[[0-9A-Fa-f:.]+\]:[0-9]{1,5}$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="upstream.address cannot be changed"
	// +kubebuilder:validation:XValidation:rule="oldSelf.hasValue() || int(self.find('[0-9]+$')) >= 1 && int(self.find('[0-9]+$')) <= 65535",optionalOldSelf=true,message="the port of upstream.address must be between 1 and 65535"
	Address string `json:"address,omitempty"`

	// PEM-encoded CA certificates used to verify the upstream's certificate. Required with address and not allowed
	// otherwise. Can be changed.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=65536
	CABundle string `json:"caBundle,omitempty"`

	// Secret key that contains the token the relays present to the upstream. Required with address and not allowed
	// otherwise. Can be changed.
	// +optional
	TokenSecretRef *SecretKeyReference `json:"tokenSecretRef,omitempty"`

	// Transport with which the relays dial the upstream: QUIC or TCP. If unset,
	// the relays dial TCP and fall back to QUIC. Can be changed, which restarts the relays.
	// +optional
	// +kubebuilder:validation:Enum=QUIC;TCP
	Transport string `json:"transport,omitempty"`
}

// BrokerReference identifies a FelixBroker.
type BrokerReference struct {
	// Name of the FelixBroker. Immutable.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`

	// Namespace of the FelixBroker. Defaults to this object's namespace. A FelixBroker in another namespace must grant the
	// verb store to the group system:serviceaccounts:NAMESPACE of this object's namespace. Not allowed in a relay pool's
	// upstream. Immutable.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Namespace string `json:"namespace,omitempty"`
}

// SecretKeyReference identifies a key of a Secret in the same namespace.
type SecretKeyReference struct {
	// Name of a Secret in the same namespace.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`

	// Key within the Secret. Defaults to "token" in upstream.tokenSecretRef and to "uri" in postgres.secretRef.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	Key string `json:"key,omitempty"`
}
