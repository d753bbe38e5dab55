package main

import (
	"slices"
	"strconv"
)

var _ = addCases(func(s settings, p *plan) {
	for _, c := range []struct {
		durability, peer, replicas string
		volume                     int
	}{{"durable", jsaw, "1", 32 << 20}, {"quorum", jsr3, "3", 16 << 20}} {
		name, load := compared+c.durability+" consume", []string{"consume", "--size", "256", "--volume", strconv.Itoa(c.volume)}
		commands := s.overEachTransport(slices.Concat(load, []string{"--durability", c.durability})...)
		p.group(name, slices.Insert(commands, 1, s.peer(c.peer, slices.Concat(load, []string{"--replicas", c.replicas})...))...)
		p.versus(name, c.durability+", consume and acknowledge 256 B", c.peer, target{throughput, factors{1.5, 1.5}})
	}
})
