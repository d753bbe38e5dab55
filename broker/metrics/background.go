package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/internal/background"
)

// CollectBackground registers the metric of failing background work.
func (m *Metrics) CollectBackground(tracker *background.Tracker) error {
	return register(m.reg, backgroundCollector{tracker, prometheus.NewDesc("felix_background_failing",
		"Groups, shards or files for which a background task has failed for a minute or longer.", []string{"task"}, nil)})
}

type backgroundCollector struct {
	tracker *background.Tracker
	desc    *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c backgroundCollector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }

// Collect implements prometheus.Collector.
func (c backgroundCollector) Collect(out chan<- prometheus.Metric) {
	counts := map[background.Task]int{}
	for _, f := range c.tracker.Failing() {
		counts[f.Task] = f.Count
	}
	for _, task := range background.Tasks() {
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(counts[task]), string(task))
	}
}
