package metrics

import "github.com/prometheus/client_golang/prometheus"

// CollectBackground registers the metric of failing background work. counts returns its value by task, and must not block.
func (m *Metrics) CollectBackground(counts func() map[string]int) error {
	return register(m.reg, backgroundCollector{counts, prometheus.NewDesc("felix_background_failing",
		"Groups, shards or files for which a background task has failed for a minute or longer.", []string{"task"}, nil)})
}

type backgroundCollector struct {
	counts func() map[string]int
	desc   *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c backgroundCollector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }

// Collect implements prometheus.Collector.
func (c backgroundCollector) Collect(out chan<- prometheus.Metric) {
	for task, n := range c.counts() {
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(n), task)
	}
}
