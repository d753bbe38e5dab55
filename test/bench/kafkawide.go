package main

// These cases compare a broker's cost for one Kafka consumer of 5,000 partitions with its cost for 500.
var _ = addCases(func(s settings, p *plan) {
	const name, tenth = "one Kafka consumer of 5,000 partitions", "felix, 500 partitions"
	s.duration *= 10
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{
		s.peerCommand(tenth, "wide-consumer", "--topics=5", "--felix", s.binary),
		s.peerCommand(felixName, "wide-consumer", "--topics=50", "--felix", s.binary),
	}})
	for _, m := range []struct{ label, unit, key string }{
		{"CPU to join, read and commit", "s", "backlog.broker_cpu_s"},
		{"idle CPU", "% of a core", "idle.broker_cpu_percent"},
		{"CPU at 100 records/s", "% of a core", "paced.broker_cpu_percent"},
		{"peak RSS", "bytes", "broker_peak_rss_bytes"},
	} {
		p.addRatioCell(name, name+": "+m.label, m.unit, metricRef{felixName, m.key, false}, metricRef{tenth, m.key, false}, atMost, 12)
	}
})
