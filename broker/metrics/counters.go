package metrics

import "github.com/prometheus/client_golang/prometheus"

// otherLabel replaces label values outside a fixed set.
const otherLabel = "other"

// Counters has one counter for each value in a fixed set of label values. All counters are exported as zero from the
// start, so that a rate query includes the first event.
type Counters[L ~string] struct {
	byValue map[L]prometheus.Counter
	vec     *prometheus.CounterVec
}

// With returns the counter for a label value. Values outside the set share the counter "other", which is exported on
// first use. Hot paths may cache the result.
func (c Counters[L]) With(value L) prometheus.Counter {
	if found, ok := c.byValue[value]; ok {
		return found
	}
	return c.vec.WithLabelValues(otherLabel)
}

func newCounters[L ~string](b *builder, name, help, label string, values []L) Counters[L] {
	vec := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	b.add(vec)
	c := Counters[L]{byValue: make(map[L]prometheus.Counter, len(values)), vec: vec}
	for _, v := range values {
		c.byValue[v] = vec.WithLabelValues(string(v))
	}
	return c
}
