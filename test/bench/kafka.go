package main

const apacheKafka = "Apache Kafka"

// These cases drive Felix's Kafka listener and Apache Kafka with franz-go.
var _ = addCases(func(s settings, p *plan) {
	addKafkaCases(s, p, "Kafka over TLS", "--tls=true")
	addKafkaCases(s, p, "Kafka in plaintext", "--tls=false")
})

// addKafkaCases adds one group, so that its cases share the long warm-up of one JVM.
func addKafkaCases(s settings, p *plan, title, transportFlag string) {
	name := comparePrefix + title
	// Felix needs the warm-up too: in a virtual machine, the first use of each page of memory or page cache is slow.
	s.warmup, s.duration = 70*s.duration, 4*s.duration
	p.addGroup(name, s.peerCommand(felixName, "kafka", transportFlag, "--felix", s.binary), s.peerCommand(apacheKafka, "kafka", transportFlag))
	for _, c := range []struct {
		label, workload string
		metric          metricSpec
		limit           float64
	}{
		{"64 producers, fsync", "concurrent_fsync", throughput, 2},
		{"64 producers, no fsync", "concurrent", throughput, 1},
		{"1 batching producer, fsync", "batched_fsync", throughput, 2},
		{"1 batching producer, no fsync", "batched", throughput, 1},
		{"100 groups at 100/s", "groups_paced", efficiency, 2},
		{"100 groups saturated", "groups_saturated", efficiency, 2},
		{"100 groups saturated", "groups_saturated", residentSet, 1.0 / 3},
		{"all cases", "all", metricSpec{"peak server RSS", "bytes", "broker_peak_rss_bytes", false, atMost}, 1.0 / 3},
	} {
		m, key := c.metric, c.workload+"."+c.metric.key
		p.addRatioCell(name, title+", "+c.label+": "+m.name, m.unit,
			metricRef{felixName, key, m.invert}, metricRef{apacheKafka, key, m.invert}, m.relation, c.limit)
	}
}
