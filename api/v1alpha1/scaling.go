package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Autoscaling configures the built-in autoscaler, which adjusts the number of brokers to their load.
//
// +kubebuilder:validation:XValidation:rule="!has(self.minReplicas) || self.minReplicas <= self.maxReplicas",message="autoscaling.minReplicas must be at most maxReplicas"
// +kubebuilder:validation:XValidation:rule="self.mode == 'Off' || (has(self.metrics) && size(self.metrics) > 0)",message="autoscaling.metrics must not be empty unless mode is Off"
type Autoscaling struct {
	// Autoscaler mode. "Off" disables it (quote the value, or YAML reads a boolean). Recommend only sets
	// status.recommendedReplicas. Internal scales the brokers by setting status.targetReplicas. Can be changed.
	// +required
	Mode AutoscalingMode `json:"mode"`

	// Minimum number of brokers. The autoscaler also never scales below voters or quorum.replicationFactor. Defaults to
	// the larger of those two, or to 1 for relay pools. Can be changed.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=99
	MinReplicas *int32 `json:"minReplicas,omitempty"`

	// Maximum number of brokers. A larger quorum.replicationFactor takes precedence. Can be changed.
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=99
	MaxReplicas int32 `json:"maxReplicas"`

	// Load metrics and their per-broker targets. The autoscaler uses the metric that requires the most brokers. Required
	// unless mode is "Off". Can be changed.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=6
	Metrics []AutoscalingMetric `json:"metrics,omitempty"`

	// Rate limits for adding brokers. Defaults to maxStep 1, stabilizationWindow 60s and cooldown 0s. Can be changed.
	// +optional
	// +kubebuilder:default={maxStep: 1, stabilizationWindow: "60s", cooldown: "0s"}
	ScaleUp ScaleRules `json:"scaleUp,omitzero"`

	// Rate limits for removing brokers. Defaults to maxStep 1, stabilizationWindow 30m and cooldown 15m. Can be changed.
	// +optional
	// +kubebuilder:default={maxStep: 1, stabilizationWindow: "30m", cooldown: "15m"}
	ScaleDown ScaleRules `json:"scaleDown,omitzero"`

	// Action when metrics are missing or stale. Hold keeps the current number of brokers. MaxReplicas scales up in steps
	// to maxReplicas. Defaults to Hold. Can be changed.
	// +optional
	// +kubebuilder:default=Hold
	// +kubebuilder:validation:Enum=Hold;MaxReplicas
	OnMetricsMissing string `json:"onMetricsMissing,omitempty"`
}

// AutoscalingMode specifies whether the autoscaler is disabled, recommends a size or applies it.
//
// +kubebuilder:validation:Enum=Off;Recommend;Internal
type AutoscalingMode string

// Autoscaling modes.
const (
	AutoscalingOff       AutoscalingMode = "Off"
	AutoscalingRecommend AutoscalingMode = "Recommend"
	AutoscalingInternal  AutoscalingMode = "Internal"
)

// AutoscalingMetric is a load metric with its per-broker target.
type AutoscalingMetric struct {
	// Metric to scale on. IngressBytesPerSecond is the rate of published payload bytes. EgressBytesPerSecond is the rate
	// of bytes sent to subscribers. Connections is the number of client connections. QueueFillRatio is the average fill
	// level of subscriber queues. StorageUsedRatio is the fraction of the volume in use. CPUUtilization is CPU usage
	// divided by the CPU request. Can be changed.
	// +required
	// +kubebuilder:validation:Enum=IngressBytesPerSecond;EgressBytesPerSecond;Connections;QueueFillRatio;StorageUsedRatio;CPUUtilization
	Type string `json:"type"`

	// Target value per broker, in the metric's unit: bytes per second, connections or a ratio. Write 70% as 700m,
	// including for CPUUtilization. Targets for ingress, egress and storage apply to the busiest broker. The others, and
	// all targets of a relay pool, apply to the average. Can be changed.
	// +required
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).isGreaterThan(quantity('0'))",message="target must be greater than 0"
	Target resource.Quantity `json:"target"`
}

// ScaleRules limits the rate of scaling in one direction.
type ScaleRules struct {
	// Maximum number of brokers added or removed in one step. Defaults to 1. Can be changed.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=10
	MaxStep *int32 `json:"maxStep,omitempty"`

	// How long the load must call for a change before the autoscaler acts. Defaults to 60s for scaleUp and 30m for
	// scaleDown. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('0s')",message="stabilizationWindow must be at least 0s"
	StabilizationWindow *metav1.Duration `json:"stabilizationWindow,omitempty"`

	// Minimum time after a scaling step before the next step in this direction. Defaults to 0s for scaleUp and 15m for
	// scaleDown. Can be changed.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$`
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('0s')",message="cooldown must be at least 0s"
	Cooldown *metav1.Duration `json:"cooldown,omitempty"`
}
