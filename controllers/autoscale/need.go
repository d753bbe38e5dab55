package autoscale

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// headroom is the fraction of its target that a metric may reach after a scale-down. Without it, a load near the threshold
// would cause the count to flap.
const headroom = 0.9

// demand summarizes the current load.
type figures struct {
	// up is the broker count that the load requires, and down the count that also leaves headroom. Neither is limited to
	// the configured range.
	up, down int32
	// dominant is the metric that requires the most brokers, and value is its average per broker.
	by    Metric
	value float64
	// fresh counts the brokers with a current load. missing lists the pods whose load is overdue. warmingUp reports that
	// some brokers are too new to have a load.
	fresh   int
	missing []string
	young   bool
	// unmeasurable explains why a metric can never be computed, or is empty.
	blind string
}

// measure sums the brokers' loads and computes the demand.
func (m Memory) measure(in *Input) figures {
	var f figures
	var known []load
	for _, pod := range in.Ready {
		switch r := m.brokers[pod]; {
		case r.fresh(in.Now):
			known = append(known, r.load)
		case r.young(in.Now):
			f.young = true
		default:
			f.missing = append(f.missing, pod)
		}
	}
	slices.Sort(f.missing)
	f.fresh = len(known)
	for _, metric := range in.Rules.Metrics {
		total := 0.0
		for _, l := range known {
			value, ok := l.of(metric.Type, in.Rules)
			if !ok {
				f.blind = "metric " + metric.Type + " requires a CPU request or limit in spec.resources"
			}
			total += value
		}
		if metric.Target <= 0 {
			continue
		}
		up, down := brokers(total/metric.Target), brokers(total/(metric.Target*headroom))
		if f.by.Type == "" || up > f.up || up == f.up && f.fresh > 0 && total/float64(f.fresh)/metric.Target > f.value/f.by.Target {
			f.by, f.value = metric, total/max(float64(f.fresh), 1)
		}
		f.up, f.down = max(f.up, up), max(f.down, down)
	}
	return f
}

// maxDemand caps the computed broker count. It exceeds any count that a spec allows.
const mostBrokers = 1000

// brokersFor rounds a fractional broker count up, tolerating a floating-point error of 1e-9.
func brokers(shares float64) int32 {
	n := math.Ceil(shares - 1e-9)
	if !(n < mostBrokers) { // also true for NaN
		return mostBrokers
	}
	return int32(max(n, 0))
}

// describe formats the dominant metric for an event.
func (f figures) said() string {
	return fmt.Sprintf("%s is %s per broker (target %s)", f.by.Type, amount(f.value), amount(f.by.Target))
}

// formatSI formats v with three significant digits and an SI suffix.
func amount(v float64) string {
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

// abridge joins the first few names.
func few(names []string) string {
	const shown = 4
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:shown], ", ") + " and more"
}
