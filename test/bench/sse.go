package main

import (
	"fmt"
	"slices"
	"strconv"
)

const centrifuge = "centrifuge"

// These cases measure Server-Sent Events. The same load generator drives Felix and centrifuge.
var _ = addCases(func(s settings, p *plan) {
	ours := func(load ...string) command {
		return s.peerCommand(felixName, slices.Concat(load, []string{"--felix", s.binary})...)
	}
	for _, w := range []workload{{256, s.manySubscribers, 10}, {256, s.manySubscribers, 0}, {256, s.idleSubscribers, 1}, {256, s.idleSubscribers, 0}} {
		// Only saturated runs give centrifuge a write delay, because only there can it batch writes and save CPU.
		pace, factor, delay := "saturated", 2.0, "5ms"
		if w.rate > 0 {
			pace, factor, delay = fmt.Sprintf("at %d/s", w.rate), 1.2, "0s"
		}
		label := fmt.Sprintf("SSE %d B x %d %s", w.size, w.subscribers, pace)
		name := comparePrefix + label
		load := []string{"sse", "--size", strconv.Itoa(w.size), "--fanout", strconv.Itoa(w.subscribers), "--rate", strconv.Itoa(w.rate)}
		p.addGroup(name, ours(load...), s.peerCommand(centrifuge, append(load, "--write-delay", delay)...))
		p.addRatioCell(name, label+": "+efficiency.name, efficiency.unit, perCPU(felixName), perCPU(centrifuge), atLeast, factor)
		p.addRatioCell(name, label+": "+residentSet.name, residentSet.unit,
			metricRef{command: felixName, key: residentSet.key}, metricRef{command: centrifuge, key: residentSet.key}, atMost, 1)
	}
	label, stalled := fmt.Sprintf("SSE %d of %d stalled", s.manySubscribers/10, s.manySubscribers), s.manySubscribers/10
	p.addGroup(comparePrefix+label, ours("sse", "--fanout", strconv.Itoa(s.manySubscribers-stalled), "--stalled", strconv.Itoa(stalled)))
	p.addThresholdCell(comparePrefix+label, label+": share of rate kept", "", metricRef{command: felixName, key: "slow.healthy_rate_kept"}, atLeast, 0.9)
})
