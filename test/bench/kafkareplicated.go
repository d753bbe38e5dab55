package main

import "fmt"

// These cases drive three Felix brokers and three Apache Kafka brokers with franz-go.
var _ = addCases(func(s settings, p *plan) {
	for _, partitions := range []int{12, 120} {
		addReplicatedKafkaCases(s, p, partitions, true)
		addReplicatedKafkaCases(s, p, partitions, false)
	}
})

// apacheKafkaPeerTLS names the run in which Apache Kafka encrypts replication, as Felix always does.
const apacheKafkaPeerTLS = apacheKafka + " with TLS"

// replicatedKafkaMetrics are reported for each workload. The limits, by workload, apply to 12 partitions with fsync.
var replicatedKafkaMetrics = []struct {
	metricSpec
	limits   map[string]float64
	absolute bool // whether the limits apply to Felix's result instead of its ratio to Kafka's
}{
	{throughput, map[string]float64{"plain": 0.9, "zstd": 1}, false},
	{metricSpec{"broker CPU per record", "µs", "broker_cpu_us_per_record", false, atMost}, map[string]float64{"plain": 1.4, "zstd": 1.3}, false},
	{metricSpec{"bytes stored per payload byte", "", "stored_per_byte", false, atMost}, map[string]float64{"zstd": 0.17}, true},
	{metricSpec{"bytes fetched per payload byte", "", "fetched_per_byte", false, atMost}, map[string]float64{"zstd": 0.17}, true},
	{metricSpec{"bytes written per payload byte", "", "written_per_byte", false, atMost}, map[string]float64{"zstd": 0.4}, true},
	{metricSpec{"p99 latency", "us", "p99_us", false, atMost}, map[string]float64{"paced": 0.5}, false},
}

// addReplicatedKafkaCases adds a group that runs once, because its commands repeat each workload after one warm-up.
// fsync applies only to Apache Kafka. Felix always syncs a replicated write before it acknowledges it.
func addReplicatedKafkaCases(s settings, p *plan, partitions int, fsync bool) {
	title := fmt.Sprintf("Kafka replicated, %d partitions, no fsync", partitions)
	if fsync {
		title = fmt.Sprintf("Kafka replicated, %d partitions, fsync", partitions)
	}
	name, shape := comparePrefix+title, fmt.Sprint("--partitions=", partitions)
	s.warmup, s.duration = 20*s.duration, 6*s.duration
	product := s.peerCommand(felixName, "kafka-replicated", shape, "--felix", s.binary)
	s.warmup *= 7 // three JVMs compile on the same cores
	reference := s.peerCommand(apacheKafka, "kafka-replicated", shape, fmt.Sprint("--fsync=", fsync))
	commands, hasLimits := []command{product, reference}, fsync && partitions == 12
	if hasLimits {
		commands = append(commands, s.peerCommand(apacheKafkaPeerTLS, "kafka-replicated", shape, "--fsync", "--peer-tls"))
	}
	p.groups = append(p.groups, group{name: name, commands: commands, firstRoundOnly: true})

	for _, w := range []struct{ key, label string }{{"plain", "uncompressed"}, {"zstd", "Zstandard"}, {"paced", "5,000 records/s"}} {
		for _, m := range replicatedKafkaMetrics {
			label, key := title+", "+w.label+": "+m.name, w.key+"."+m.key
			ours, theirs := metricRef{felixName, key, false}, metricRef{apacheKafka, key, false}
			limit, limited := m.limits[w.key]
			limited = limited && hasLimits
			if limited && !m.absolute {
				p.addRatioCell(name, label, m.unit, ours, theirs, m.relation, limit)
				continue
			}
			p.addReportCell(name, label, m.unit, ours, &theirs)
			if limited {
				p.addThresholdCell(name, label+", Felix alone", m.unit, ours, m.relation, limit)
			}
		}
		label, rate := title+", "+w.label+": ", w.key+"."+throughput.key
		if hasLimits && w.key != "paced" {
			p.addRatioCell(name, label+throughput.name+", with TLS between Kafka's brokers", throughput.unit,
				metricRef{felixName, rate, false}, metricRef{apacheKafkaPeerTLS, rate, false}, throughput.relation, 1)
		}
		p.addReportCell(name, label+"share of batches forwarded", "", metricRef{felixName, w.key + ".forwarded_share", false}, nil)
		p.addReportCell(name, label+"share of records proxied", "", metricRef{felixName, w.key + ".proxied_share", false}, nil)
	}
}
