package main

import "slices"

// NATS does not compress deliveries to clients, so the content of its payloads does not matter.
var _ = addCases(func(s settings, p *plan) {
	const name, label = compared + "compressed fan-out", "4096 B x 100, JSON, compressed"
	load := []string{"fanout", "--size", "4096", "--fanout", "100", "--window", "2097152"}
	commands := s.overEachTransport(slices.Concat(load, []string{"--conns", "100", "--config", connectionsConfig, "--compress"})...)
	p.group(name, slices.Insert(commands, 1, s.peer(nats, load...))...)
	p.versus(name, label, nats, target{efficiency, factors{4, 2}})
	for _, t := range transports {
		p.report(name, label+": compression ratio, "+t, "", value{command: t, key: "compression_ratio"}, nil)
		p.report(name, label+": subscriber CPU per delivery, "+t, "us", value{command: t, key: "client_cpu_s_per_mdeliveries"}, nil)
	}
})
