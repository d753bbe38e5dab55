package metrics

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// maxStateOwners is the number of streams, and of tenants, whose state has its own series.
const maxStateOwners = 100

var (
	stateBytesDesc   = prometheus.NewDesc("felix_state_bytes", "Memory of shard state on this broker, by kind.", []string{"kind"}, nil)
	streamStateDesc  = prometheus.NewDesc("felix_stream_state_bytes", "Memory of the state of a stream or cache on this broker.", []string{"stream"}, nil)
	tenantStateDesc  = prometheus.NewDesc("felix_tenant_state_bytes", "Memory of a tenant's shard state on this broker.", []string{"tenant"}, nil)
	historyBytesDesc = prometheus.NewDesc("felix_history_bytes", "Estimated size of other structures that grow with history.", []string{"structure"}, nil)
)

// Growth has the sizes of the structures that grow with history, in bytes by label value.
type Growth struct {
	Kinds, Streams, Tenants map[string]int64 // shard state
	History                 map[string]int64 // other structures
}

// CollectGrowth registers the gauges of Growth. The callback runs at each scrape and must not block.
func (m *Metrics) CollectGrowth(measure func() Growth) error {
	return register(m.reg, &growthCollector{measure})
}

type growthCollector struct{ measure func() Growth }

// Describe implements prometheus.Collector.
func (*growthCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{stateBytesDesc, streamStateDesc, tenantStateDesc, historyBytesDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *growthCollector) Collect(out chan<- prometheus.Metric) {
	g := c.measure()
	for desc, sizes := range map[*prometheus.Desc]map[string]int64{
		stateBytesDesc: g.Kinds, historyBytesDesc: g.History,
		streamStateDesc: largestOwners(g.Streams, maxStateOwners), tenantStateDesc: largestOwners(g.Tenants, maxStateOwners),
	} {
		for label, n := range sizes {
			out <- constMetric(desc, prometheus.GaugeValue, float64(n), []string{validLabel(label)})
		}
	}
}

// largestOwners returns the limit largest sizes, and the sum of the rest under OtherStreams.
func largestOwners(sizes map[string]int64, limit int) map[string]int64 {
	type owner struct {
		name string
		size int64
	}
	out := make(map[string]int64)
	var largest []owner // in descending order
	for name, size := range sizes {
		next := owner{name, size}
		at, _ := slices.BinarySearchFunc(largest, next, func(a, b owner) int {
			return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.name, b.name))
		})
		largest = slices.Insert(largest, at, next)
		if len(largest) > limit {
			out[OtherStreams] += largest[limit].size
			largest = largest[:limit]
		}
	}
	for _, o := range largest {
		out[o.name] = o.size
	}
	return out
}
