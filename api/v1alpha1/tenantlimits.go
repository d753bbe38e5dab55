package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
)

// TenantLimits limits what each tenant can use of one broker.
type TenantLimits struct {
	// Limits that apply separately to each tenant without an entry in tenants.
	// +optional
	Default TenantLimit `json:"default,omitzero"`

	// Limits by tenant name. An entry replaces default as a whole.
	// +optional
	// +kubebuilder:validation:MaxProperties=256
	Tenants map[string]TenantLimit `json:"tenants,omitempty"`
}

// TenantLimit contains one tenant's limits on one broker.
type TenantLimit struct {
	// Maximum number of connections per broker. If unset or 0, there is no limit.
	// +optional
	// +kubebuilder:validation:Minimum=0
	Connections int32 `json:"connections,omitempty"`

	// Maximum number of subscriptions per broker. If unset or 0, there is no limit.
	// +optional
	// +kubebuilder:validation:Minimum=0
	Subscriptions int32 `json:"subscriptions,omitempty"`

	// Maximum publish rate per broker, in bytes per second, such as 10Mi. If unset or not positive, there is no limit.
	// +optional
	// +kubebuilder:validation:XIntOrString
	// +kubebuilder:validation:Pattern=`^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$`
	PublishBytesPerSecond resource.Quantity `json:"publishBytesPerSecond,omitzero"`

	// Number of bytes by which a tenant can get ahead of its publish rate. Defaults to publishBytesPerSecond.
	// +optional
	// +kubebuilder:validation:XIntOrString
	// +kubebuilder:validation:Pattern=`^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$`
	PublishBurstBytes resource.Quantity `json:"publishBurstBytes,omitzero"`
}
