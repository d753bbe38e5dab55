package autoscale

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// headroom is the fraction of a metric's target that the metric may reach after a scale-down. Without this margin, a
// load near the target would cause the broker count to flap.
const headroom = 0.9

// demand is the broker count that the current load samples require, with the state of those samples.
type demand struct {
	// upCount is the broker count that the load requires, and downCount the count that also leaves headroom. Neither is
	// limited to the configured range.
	upCount, downCount int32
	// dominant is the metric that requires the most brokers, and dominantValue is its average per broker.
	dominant      Metric
	dominantValue float64
	// freshCount is the number of brokers with a recent load measurement. missingPods lists the pods whose measurement
	// is overdue. warmingUp reports that some brokers started too recently to have a measurement.
	freshCount  int
	missingPods []string
	warmingUp   bool
	// unmeasurableReason explains why a metric can never be computed, or is empty.
	unmeasurableReason string
}

func (m Memory) measureDemand(in *Input) demand {
	var f demand
	var known []load
	for _, pod := range in.Ready {
		switch r := m.brokers[pod]; {
		case r.isFresh(in.Now):
			known = append(known, r.load)
		case r.warmingUp(in.Now):
			f.warmingUp = true
		default:
			f.missingPods = append(f.missingPods, pod)
		}
	}
	slices.Sort(f.missingPods)
	f.freshCount = len(known)
	for _, metric := range in.Rules.Metrics {
		total := 0.0
		for _, l := range known {
			value, ok := l.value(metric.Type, in.Rules)
			if !ok {
				f.unmeasurableReason = "metric " + metric.Type + " requires a CPU request or limit in spec.resources"
			}
			total += value
		}
		if metric.Target <= 0 {
			continue
		}
		up, down := brokersFor(total/metric.Target), brokersFor(total/(metric.Target*headroom))
		if f.dominant.Type == "" || up > f.upCount || up == f.upCount && f.freshCount > 0 && total/float64(f.freshCount)/metric.Target > f.dominantValue/f.dominant.Target {
			f.dominant, f.dominantValue = metric, total/max(float64(f.freshCount), 1)
		}
		f.upCount, f.downCount = max(f.upCount, up), max(f.downCount, down)
	}
	return f
}

// maxDemand caps the computed broker count. It exceeds any count that a spec allows.
const maxDemand = 1000

// brokersFor rounds a fractional broker count up, tolerating a floating-point error of 1e-9.
func brokersFor(shares float64) int32 {
	n := math.Ceil(shares - 1e-9)
	if !(n < maxDemand) { // also true for NaN
		return maxDemand
	}
	return int32(max(n, 0))
}

// describe formats the dominant metric for an event.
func (f demand) describe() string {
	return fmt.Sprintf("%s is %s per broker (target %s)", f.dominant.Type, formatSI(f.dominantValue), formatSI(f.dominant.Target))
}

func formatSI(v float64) string {
	for _, unit := range []struct {
		of   float64
		name string
	}{{1e9, "G"}, {1e6, "M"}, {1e3, "k"}} {
		if v >= unit.of {
			return fmt.Sprintf("%.3g%s", v/unit.of, unit.name)
		}
	}
	return fmt.Sprintf("%.3g", v)
}

func abridgeNames(names []string) string {
	const shown = 4
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:shown], ", ") + " and more"
}
