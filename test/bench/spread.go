package main

import "fmt"

// These cases compare subscribers that are spread over a Quorum shard's replicas with the same number on its leader.
var _ = addCases(func(s settings, p *plan) {
	const name, leaderOnly = "subscribers spread over replicas", "felix, leader only"
	fanout := fmt.Sprint("--fanout=", max(3*s.manySubscribers, 300))
	s.duration *= 10
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{
		s.peerCommand(leaderOnly, "spread", fanout, "--felix", s.binary, "--leader-only"),
		s.peerCommand(felixName, "spread", fanout, "--felix", s.binary),
	}})
	spread := func(key string) metricRef { return metricRef{command: felixName, key: key} }
	p.addRatioCell(name, name+": CPU of the busiest broker", "s", spread("busiest_cpu_s"), metricRef{command: leaderOnly, key: "busiest_cpu_s"}, atMost, 0.45)
	p.addThresholdCell(name, name+": median latency that a follower adds", "µs", spread("follower_added_us"), atMost, 2000)
	p.addReportCell(name, name+": interrupted on followers by a leader kill", "subscribers", spread("interrupted_on_followers"), nil)
})
