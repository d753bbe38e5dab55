package main

import (
	"fmt"
	"strconv"
)

// These cases compare pages that load a table with and without delivery compression.
var _ = addCases(func(s settings, p *plan) {
	for _, c := range []struct {
		label        string
		shards, rate int
	}{{"1 shard", 1, 0}, {"4 shards", 4, 0}, {"1 shard, 500 updates/s", 1, 500}} {
		name := "page compression: " + c.label
		result := s.addTableGroup(p, name, "page-load",
			"--pages", strconv.Itoa(s.manySubscribers), "--shards", strconv.Itoa(c.shards), "--rate", strconv.Itoa(c.rate))
		for _, transport := range []string{"sse", "websocket"} {
			label := fmt.Sprintf("%d pages load 2000 values, %s, %s: ", s.manySubscribers, c.label, transport)
			for _, side := range []string{"plain", "compressed"} {
				p.addReportCell(name, label+side+" size", "bytes", result(transport+"."+side+".bytes_per_page"), nil)
				p.addReportCell(name, label+side+" CPU", "s", result(transport+"."+side+".broker_cpu_s"), nil)
			}
			p.addThresholdCell(name, label+"size relative to plain", "", result(transport+".bytes_ratio"), atMost, 0.25)
			p.addThresholdCell(name, label+"CPU relative to plain", "", result(transport+".cpu_ratio"), atMost, 1.2)
		}
	}
})
