package v1alpha1

// HTTPListener configures the HTTP data API, which serves publishes, page reads and Server-Sent Events.
type HTTPListener struct {
	// TCP port of the pods and of the ClusterIP Service BROKER-http. Defaults to 5080. Changing it restarts the brokers.
	// +optional
	// +kubebuilder:default=5080
	// +kubebuilder:validation:Minimum=1024
	// +kubebuilder:validation:Maximum=65535
	// +kubebuilder:validation:XValidation:rule="!(self in [5001, 5002, 8080])",message="ports 5001, 5002 and 8080 are reserved for admin, peer and health traffic"
	Port int32 `json:"port,omitempty"`

	// If true, the port serves plain HTTP, for an Ingress or Gateway that terminates TLS. Tokens are then unencrypted
	// inside the cluster, and tls.clientAuth does not apply to the port. Defaults to false. Changing it restarts the
	// brokers.
	// +optional
	Plaintext bool `json:"plaintext,omitempty"`

	// Origins whose web pages may use the API (CORS), such as https://app.example.com, or * for all. If unset, only
	// pages of the API's own origin may. Changing them restarts the brokers.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=300
	// +kubebuilder:validation:items:Pattern=`^(\*|[a-z][-a-z0-9+.]*://[-A-Za-z0-9._]+(:[0-9]+)?)$`
	AllowedOrigins []string `json:"allowedOrigins,omitempty"`
}
