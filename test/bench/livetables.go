package main

import (
	"fmt"
	"strconv"
)

// These cases measure subscriptions to the latest record of each key of a compacted stream, and JetStream's key-value watch.
var _ = addCases(func(s settings, p *plan) {
	s.tableLoadCases(p)
	s.valueCases(p)
	s.tableStalenessCases(p)
	s.tableMemoryCases(p)
})

// tableReaders are Felix's readers in ./peers.
var tableReaders = []struct{ label, name string }{{"QUIC", "felix-quic"}, {"TCP", "felix-tcp"}, {"WebSocket", "felix-websocket"}}

// addTableGroup adds a group that runs one scenario once. It returns a function that selects a result.
func (s settings) addTableGroup(p *plan, name string, args ...string) func(key string) metricRef {
	run := s.peerCommand(felixName, append(args, "--felix", s.binary)...)
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{run}})
	return func(key string) metricRef { return metricRef{command: felixName, key: key} }
}

func (s settings) tableLoadCases(p *plan) {
	const name, keys = "live tables: load", 1000
	result := s.addTableGroup(p, name, "table-load",
		"--clients", strconv.Itoa(s.manySubscribers), "--keys", strconv.Itoa(keys), "--updates", strconv.Itoa(s.updates))
	addReader := func(label, reader string) string {
		label = fmt.Sprintf("%d clients load %d keys after %d updates, %s: ", s.manySubscribers, keys, s.updates, label)
		for _, phase := range []string{"connect", "load", "total"} {
			p.addReportCell(name, label+phase+" CPU", "s", result(reader+"."+phase+".broker_cpu_s"), nil)
		}
		p.addThresholdCell(name, label+"most received by a client", "records", result(reader+".max_records_per_client"), atMost, keys)
		return label
	}
	addReader("NATS watch", "nats")
	for _, r := range tableReaders {
		label := addReader(r.label, r.name)
		p.addThresholdCell(name, label+"load CPU relative to NATS", "", result(r.name+".load.cpu_ratio"), atMost, 0.5)
		p.addThresholdCell(name, label+"total CPU relative to NATS", "", result(r.name+".total.cpu_ratio"), atMost, 0.5)
		p.addThresholdCell(name, label+"shared scans", "", result(r.name+".felix_view_fills_total"), atMost, 1)
		p.addReportCell(name, label+"private scans", "", result(r.name+".felix_view_misses_total"), nil)
	}
}

func (s settings) valueCases(p *plan) {
	const name, users = "live tables: values", 1000
	keys := max(s.updates/users, 1) * users
	result := s.addTableGroup(p, name, "values", "--keys", strconv.Itoa(keys), "--reads", strconv.Itoa(max(keys/20, 1)),
		"--tables", strconv.Itoa(min(s.manySubscribers, 300)), "--size", "100", "--warmup", (30 * s.duration).String())
	for _, r := range []struct{ label, name string }{{"NATS", "nats"}, tableReaders[0], tableReaders[1]} {
		for _, phase := range []string{"hot", "any", "table"} {
			label := fmt.Sprintf("%d keys, %s: CPU for each value, %s", keys, r.label, phase)
			p.addReportCell(name, label, "µs", result(r.name+"."+phase+".broker_cpu_us_per_value"), nil)
		}
	}
}

func (s settings) tableStalenessCases(p *plan) {
	const name = "live tables: staleness"
	s.duration *= 300
	result := s.addTableGroup(p, name, "table-staleness")
	addReader := func(label, reader string, r relation) {
		label = fmt.Sprintf("slow reader for %v, %s: ", s.duration, label)
		p.addThresholdCell(name, label+"oldest value at any time", "s", result(reader+".max_age_s"), r, 3)
		p.addReportCell(name, label+"oldest value at the end", "s", result(reader+".final_age_s"), nil)
		p.addReportCell(name, label+"records consumed", "1/s", result(reader+".msgs_per_s"), nil)
	}
	for _, r := range tableReaders {
		addReader(r.label, r.name, atMost)
	}
	addReader("plain subscription", "felix-plain", reportOnly)
	addReader("NATS watch", "nats", reportOnly)
	p.addReportCell(name, "slow reader, NATS watch: dropped by the client", "records", result("nats_dropped"), nil)
	p.addReportCell(name, "slow reader: longest delay of a publish", "s", result("max_publish_delay_s"), nil)
}

func (s settings) tableMemoryCases(p *plan) {
	const target = 512 << 20
	keys := 10 * s.updates
	for _, c := range []struct {
		label string
		limit int
	}{{"default settings", 0}, {"512 MiB limit", target}} {
		name, label := "live tables: memory, "+c.label, fmt.Sprintf("one client loads %d keys, %s: ", keys, c.label)
		result := s.addTableGroup(p, name, "table-load", "--readers", "felix-quic", "--clients", "1", "--repeat", "1", "--restart=false",
			"--keys", strconv.Itoa(keys), "--updates", strconv.Itoa(keys), "--size", "100", "--memory-limit", strconv.Itoa(c.limit))
		p.addThresholdCell(name, label+"received", "records", result("felix-quic.max_records_per_client"), atMost, float64(keys))
		p.addReportCell(name, label+"time", "s", result("felix-quic.load.elapsed_s"), nil)
		p.addReportCell(name, label+"peak RSS before the load", "bytes", result("felix-quic.connect.broker_peak_rss_bytes"), nil)
		p.addThresholdCell(name, label+"peak RSS", "bytes", result("felix-quic.load.broker_peak_rss_bytes"), atMost, target)
	}
}
