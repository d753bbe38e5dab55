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

		const ordered, unordered = "ordered", "unordered"
		name = comparePrefix + c.durability + " ordered consume"
		keyed := slices.Concat(load, []string{"--durability", c.durability, "--keys", "1000"})
		a, b := s.felixCommand(append(slices.Clone(keyed), "--ordered")...), s.felixCommand(keyed...)
		a.name, b.name = ordered, unordered
		p.addGroup(name, a, b)
		p.addRatioCell(name, c.durability+", ordered group over 1,000 keys: records/s", "1/s", rate(ordered), rate(unordered), atLeast, 0.5)
		p.cells[len(p.cells)-1].unplotted = true

		const hot, spread = "one key", "1,000 keys"
		name = comparePrefix + c.durability + " hot key consume"
		keyed = []string{"consume", "--size", "256", "--volume", strconv.Itoa(20_000 * 256), "--durability", c.durability, "--ordered", "--handlers", "8", "--keys"}
		a, b = s.felixCommand(append(slices.Clone(keyed), "1")...), s.felixCommand(append(slices.Clone(keyed), "1000")...)
		a.name, b.name = hot, spread
		p.addGroup(name, a, b)
		p.addRatioCell(name, c.durability+", ordered group with one hot key: broker CPU per record", "us", cpuCost(hot), cpuCost(spread), atMost, 10)
		p.cells[len(p.cells)-1].unplotted = true
	}
})
