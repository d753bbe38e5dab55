package metrics

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// maxGroupSeries limits the series of each consumer group metric. Beyond it, those with the lowest lag are omitted.
const maxGroupSeries = 2000

// ConsumerGroupState is the progress of a consumer group on one shard.
type ConsumerGroupState struct {
	Stream, Group              string
	Shard                      int
	Lag, InFlight, DeadLetters uint64
	Lost                       uint64
}

var consumerGroupDescs = [...]*prometheus.Desc{
	newDesc("felix_consumer_group_lag_records", "Records that a consumer group has not finished, including those in flight.", "stream", "group", "shard"),
	newDesc("felix_consumer_group_in_flight_records", "Records that are claimed by a consumer or delayed for a retry.", "stream", "group", "shard"),
	newDesc("felix_consumer_group_dead_letters", "Dead letters of a consumer group.", "stream", "group", "shard"),
}

var consumerGroupLostDesc = newDesc("felix_consumer_group_lost_records_total",
	"Records that retention, compaction or a trim removed before a consumer group finished them. "+
		"A Kafka group counts only compaction, since the shard was opened.", "stream", "group", "shard")

// CollectConsumerGroups exports the states that the callback returns at each scrape. The callback must limit its waits.
func (m *Metrics) CollectConsumerGroups(read func() []ConsumerGroupState) error {
	return register(m.reg, &consumerGroupCollector{read})
}

type consumerGroupCollector struct{ read func() []ConsumerGroupState }

func (*consumerGroupCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range consumerGroupDescs {
		ch <- d
	}
	ch <- consumerGroupLostDesc
}

func (c *consumerGroupCollector) Collect(ch chan<- prometheus.Metric) {
	all := c.read()
	slices.SortFunc(all, func(a, b ConsumerGroupState) int {
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Group, b.Group), a.Shard-b.Shard)
	})
	for _, g := range all[:min(len(all), maxGroupSeries)] {
		for i, v := range [...]uint64{g.Lag, g.InFlight, g.DeadLetters} {
			ch <- constMetric(consumerGroupDescs[i], prometheus.GaugeValue, float64(v), []string{g.Stream, g.Group, strconv.Itoa(g.Shard)})
		}
		ch <- constMetric(consumerGroupLostDesc, prometheus.CounterValue, float64(g.Lost), []string{g.Stream, g.Group, strconv.Itoa(g.Shard)})
	}
}
