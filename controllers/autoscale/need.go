package autoscale

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// headroom is the share of its target that a broker may have after there is one less: without it a load at the edge
// would make fewer brokers, and then more again.
const headroom = 0.9

// figures are what is known of the load now.
type figures struct {
	// up is how many brokers the load asks for, down with how many it would have headroom. Neither is bounded.
	up, down int32
	// by is the metric that asks for most, value what a broker has of it on average.
	by    Metric
	value float64
	// fresh is how many brokers' loads are known; missing are the pods of those whose are not and should be, young says
	// that there are some that have only just come.
	fresh   int
	missing []string
	young   bool
	// blind is why a metric cannot be known however long one waits; empty: all can be.
	blind string
}

// measure adds the brokers' loads up.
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

// mostBrokers is more than a spec may ask for.
const mostBrokers = 1000

// brokers is how many it takes. What is a billionth above a whole number is that number: sums are not exact.
func brokers(shares float64) int32 {
	n := math.Ceil(shares - 1e-9)
	if !(n < mostBrokers) { // also what is no number
		return mostBrokers
	}
	return int32(max(n, 0))
}

// said is what a person is told of the figures.
func (f figures) said() string {
	return fmt.Sprintf("%s is %s per broker (target %s)", f.by.Type, amount(f.value), amount(f.by.Target))
}

// amount is a number as people write it.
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

// few names the first of many.
func few(names []string) string {
	const shown = 4
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:shown], ", ") + " and more"
}
