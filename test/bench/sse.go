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
		return s.peer(prod, slices.Concat(load, []string{"--felix", s.binary})...)
	}
	for _, w := range []workload{{256, s.many, 10}, {256, s.many, 0}, {256, s.idle, 1}, {256, s.idle, 0}} {
		pace, factor, delay := "saturated", 2.0, "5ms" // the delay saves centrifuge CPU only if it can batch
		if w.rate > 0 {
			pace, factor, delay = fmt.Sprintf("at %d/s", w.rate), 1.2, "0s"
		}
		label := fmt.Sprintf("SSE %d B x %d %s", w.size, w.subscribers, pace)
		name := compared + label
		load := []string{"sse", "--size", strconv.Itoa(w.size), "--fanout", strconv.Itoa(w.subscribers), "--rate", strconv.Itoa(w.rate)}
		p.group(name, ours(load...), s.peer(centrifuge, append(load, "--write-delay", delay)...))
		p.compare(name, label+": "+efficiency.name, efficiency.unit, perCPU(prod), perCPU(centrifuge), atLeast, factor)
		p.compare(name, label+": "+residentSet.name, residentSet.unit,
			value{command: prod, key: residentSet.key}, value{command: centrifuge, key: residentSet.key}, atMost, 1)
	}
	label, stalled := fmt.Sprintf("SSE %d of %d stalled", s.many/10, s.many), s.many/10
	p.group(compared+label, ours("sse", "--fanout", strconv.Itoa(s.many-stalled), "--stalled", strconv.Itoa(stalled)))
	p.judge(compared+label, label+": share of rate kept", "", value{command: prod, key: "slow.healthy_rate_kept"}, atLeast, 0.9)
})
