package autoscale

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

// Period is the minimum interval between the two samples from which a rate is computed. A sample that is not updated for
// two periods is stale.
const Period = 10 * time.Second

// Metric types, as written in a spec.
const (
	Ingress     = "IngressBytesPerSecond"
	Egress      = "EgressBytesPerSecond"
	Connections = "Connections"
	QueueFill   = "QueueFillRatio"
	StorageUsed = "StorageUsedRatio"
	CPU         = "CPUUtilization"
)

// Rules are the autoscaling settings of a spec, with defaults applied.
type Rules struct {
	Mode v1alpha1.AutoscalingMode
	// Min and Max limit the broker count. Min is at least the replication factor and the number of voters.
	Min, Max int32
	Metrics  []Metric
	Up, Down Direction
	// MissingMax makes the autoscaler scale towards Max while metrics are unavailable, instead of keeping the count.
	MissingMax bool
	// CPURequest is the broker container's CPU request in cores. If it is 0, CPU utilization cannot be computed.
	CPURequest float64
}

// Metric is a metric type with its target per broker.
type Metric struct {
	Type   string
	Target float64
}

// movesWithShards reports whether the metric follows the shards and leaders that a rebalance moves.
func (m Metric) movesWithShards() bool {
	return m.Type == Ingress || m.Type == Egress || m.Type == StorageUsed
}

// Direction limits the rate of scaling up or down.
type Direction struct {
	// MaxStep is the largest number of brokers that one change adds or removes.
	MaxStep int32
	// Window is how long demand must persist before scaling. Cooldown is the minimum time since the last change.
	Window, Cooldown time.Duration
}

// Off reports whether autoscaling is disabled.
func (r Rules) Off() bool { return r.Mode == "" || r.Mode == v1alpha1.AutoscalingOff }

// RulesOf returns the autoscaling rules of a FelixBroker.
func RulesOf(b *v1alpha1.FelixBroker) Rules {
	a := b.Spec.Autoscaling
	if a == nil {
		return Rules{Mode: v1alpha1.AutoscalingOff}
	}
	r := Rules{
		Mode: a.Mode,
		Min:  max(b.Voters(), 1), Max: a.MaxReplicas,
		Up:         newDirection(a.ScaleUp, time.Minute, 0),
		Down:       newDirection(a.ScaleDown, 30*time.Minute, 15*time.Minute),
		MissingMax: a.OnMetricsMissing == "MaxReplicas",
		CPURequest: cpuRequest(&b.Spec.Resources),
	}
	if a.MinReplicas != nil {
		r.Min = *a.MinReplicas
	}
	r.Min = max(r.Min, b.Voters(), b.ReplicationFactor(), 1)
	r.Max = max(r.Max, r.Min)
	for _, m := range a.Metrics {
		r.Metrics = append(r.Metrics, Metric{Type: m.Type, Target: m.Target.AsApproximateFloat64()})
	}
	return r
}

// newDirection applies defaults to individual fields. The CRD schema applies them only if the whole object is omitted.
func newDirection(s v1alpha1.ScaleRules, window, cooldown time.Duration) Direction {
	d := Direction{MaxStep: 1, Window: window, Cooldown: cooldown}
	if s.MaxStep != nil {
		d.MaxStep = max(*s.MaxStep, 1)
	}
	if s.StabilizationWindow != nil {
		d.Window = max(s.StabilizationWindow.Duration, 0)
	}
	if s.Cooldown != nil {
		d.Cooldown = max(s.Cooldown.Duration, 0)
	}
	return d
}

// cpuRequest returns the CPU request in cores. As in Kubernetes, the request defaults to the limit.
func cpuRequest(r *v1alpha1.Resources) float64 {
	if q, ok := r.Requests[corev1.ResourceCPU]; ok {
		return q.AsApproximateFloat64()
	}
	if q, ok := r.Limits[corev1.ResourceCPU]; ok {
		return q.AsApproximateFloat64()
	}
	return 0
}
