package main

import (
	"fmt"
	"strconv"
	"time"
)

var _ = addCases(func(s settings, p *plan) {
	const replay = comparePrefix + "replay"
	load := []string{"replay", "--size", "1024", "--volume", strconv.Itoa(64 << 20)}
	p.addGroup(replay, append(s.overEachTransport(load...), s.peerCommand(jetStreamDefault, load...))...)
	p.addPeerCells(replay, "replay of 64 MiB from disk, 1 KiB", jetStreamDefault, target{metricSpec: throughput})

	const reconnect = comparePrefix + "reconnect"
	n := strconv.Itoa(s.idleSubscribers)
	p.groups = append(p.groups, group{name: reconnect, firstRoundOnly: true, commands: append(
		s.overEachTransport("reconnect", "--fanout", n, "--config", connectionsConfig), s.peerCommand(nats, "reconnect", "--fanout", n))})
	p.addPeerCells(reconnect, n+" clients reconnect at once", nats,
		target{metricSpec: metricSpec{"time until all have a record", "s", "elapsed_s", false, atMost}},
		target{metricSpec: metricSpec{"server CPU", "s", "broker_cpu_s", false, atMost}})

	const failover, kills = comparePrefix + "failover", 5
	s.duration = 4 * time.Second // allows a second of steady traffic before each kill
	p.groups = append(p.groups, group{name: failover, firstRoundOnly: true, commands: s.overEachTransport("failover", "--kills", strconv.Itoa(kills))})
	for i, t := range transports {
		p.addThresholdCell(failover, fmt.Sprintf("leader kill to next record at felix sub: median of %d, %s", kills, t), "ms",
			metricRef{command: t, key: "failover.median_ms"}, atMost, factors{1000, 1500}[i])
	}
})
