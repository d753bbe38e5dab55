package main

import (
	"slices"
	"strconv"
)

var _ = addCases(func(s settings, p *plan) {
	for _, c := range []struct {
		durability, peer, replicas string
		volume                     int
	}{{"durable", jetStreamSync, "1", 32 << 20}, {"quorum", jetStreamR3, "3", 16 << 20}} {
		name, load := comparePrefix+c.durability+" consume", []string{"consume", "--size", "256", "--volume", strconv.Itoa(c.volume)}
		commands := s.overEachTransport(slices.Concat(load, []string{"--durability", c.durability})...)
		p.addGroup(name, slices.Insert(commands, 1, s.peerCommand(c.peer, slices.Concat(load, []string{"--replicas", c.replicas})...))...)
		p.addPeerCells(name, c.durability+", consume and acknowledge 256 B", c.peer, target{throughput, factors{1.5, 1.5}})
	}
})
