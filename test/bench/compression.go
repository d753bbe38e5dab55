package main

import "slices"

// These cases measure compression. NATS does not compress deliveries, so it runs with its usual random payloads.
var _ = addCases(func(s settings, p *plan) {
	const name, label = comparePrefix + "compressed fan-out", "4096 B x 100, JSON, compressed"
	load := []string{"fanout", "--size", "4096", "--fanout", "100", "--window", "2097152"}
	commands := s.overEachTransport(slices.Concat(load, []string{"--conns", "100", "--config", connectionsConfig, "--compress"})...)
	p.addGroup(name, slices.Insert(commands, 1, s.peerCommand(nats, load...))...)
	p.addPeerCells(name, label, nats, target{efficiency, factors{4, 2}})
	for _, t := range transports {
		p.addReportCell(name, label+": compression ratio, "+t, "", metricRef{command: t, key: "compression_ratio"}, nil)
		p.addReportCell(name, label+": subscriber CPU per delivery, "+t, "us", metricRef{command: t, key: "client_cpu_s_per_mdeliveries"}, nil)
	}
})
