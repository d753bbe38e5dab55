package main

import "slices"

var _ = addCases(func(s settings, p *plan) {
	for _, d := range []struct{ durability, peer, replicas string }{{"durable", jetStreamSync, "1"}, {"quorum", jetStreamR3, "3"}} {
		for _, c := range []struct {
			scenario, label string
			want            float64
		}{{"cache-put", "64 concurrent puts", 2}, {"cache-get", "64 concurrent gets", 1}, {"cache-watch", "delivery to 100 watchers", 2}} {
			name, load := comparePrefix+d.durability+" "+c.scenario, []string{c.scenario, "--size", "256"}
			commands := s.overEachTransport(slices.Concat(load, []string{"--durability", d.durability})...)
			p.addGroup(name, slices.Insert(commands, 1, s.peerCommand(d.peer, slices.Concat(load, []string{"--replicas", d.replicas})...))...)
			p.addPeerCells(name, d.durability+" cache, "+c.label+" x 256 B", d.peer, target{throughput, factors{c.want, c.want}})
		}
	}
})
