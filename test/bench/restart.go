package main

import (
	"fmt"
	"strconv"
	"time"
)

// These cases restart or kill a broker.
var _ = addCases(func(s settings, p *plan) {
	const replay = compared + "replay"
	load := []string{"replay", "--size", "1024", "--volume", strconv.Itoa(64 << 20)}
	p.group(replay, append(s.overEachTransport(load...), s.peer(js, load...))...)
	p.versus(replay, "replay of 64 MiB from disk, 1 KiB", js, target{measure: throughput})

	const reconnect = compared + "reconnect"
	n := strconv.Itoa(s.idle)
	p.groups = append(p.groups, group{name: reconnect, once: true, commands: append(
		s.overEachTransport("reconnect", "--fanout", n, "--config", connectionsConfig), s.peer(nats, "reconnect", "--fanout", n))})
	p.versus(reconnect, n+" clients reconnect at once", nats,
		target{measure: measure{"time until all have a record", "s", "elapsed_s", false, atMost}},
		target{measure: measure{"server CPU", "s", "broker_cpu_s", false, atMost}})

	const failover, kills = compared + "failover", 5
	s.duration = 4 * time.Second // allows a second of steady traffic before each kill
	p.groups = append(p.groups, group{name: failover, once: true, commands: s.overEachTransport("failover", "--kills", strconv.Itoa(kills))})
	for i, t := range transports {
		p.judge(failover, fmt.Sprintf("leader kill to next record at felix sub: median of %d, %s", kills, t), "ms",
			value{command: t, key: "failover.median_ms"}, atMost, factors{1000, 1500}[i])
	}
})
