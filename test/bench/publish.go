package main

import "slices"

var _ = addCases(func(s settings, p *plan) {
	load := []string{"publish", "--size", "256", "--publishers", "64"}
	for _, c := range []struct {
		durability, peer, replicas string
		want                       factors
	}{{"durable", jetStreamSync, "1", factors{14, 14}}, {"quorum", jetStreamR3, "3", factors{3, 2.5}}} {
		name := comparePrefix + c.durability + " publish"
		commands := s.overEachTransport(slices.Concat(load, []string{"--durability", c.durability})...)
		p.addGroup(name, slices.Insert(commands, 1, s.peerCommand(c.peer, slices.Concat(load, []string{"--replicas", c.replicas})...))...)
		p.addPeerCells(name, c.durability+", 64 publishers x 256 B", c.peer, target{throughput, c.want})
	}
})
