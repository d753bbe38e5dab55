package main

import (
	"fmt"
	"strconv"
)

// manyStreamsCases compares the CPU time of creating s.streams streams with that of a tenth as many,
// and measures the idle brokers afterwards. All processes run with 1,024 file descriptors.
func (s settings) manyStreamsCases(p *plan) {
	const tenth = "felix, a tenth of the streams"
	key := func(command, key string) metricRef { return metricRef{command: command, key: "streams." + key} }
	for _, durability := range []string{"durable", "quorum"} {
		run := func(name string, streams int) command {
			c := s.felixCommand("streams", "--durability", durability, "--streams", strconv.Itoa(streams))
			c.name, c.maxFiles = name, 1024
			return c
		}
		name := fmt.Sprintf("streams, %d %s", s.streams, durability)
		p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{run(tenth, s.streams/10), run(felixName, s.streams)}})
		p.addRatioCell(name, name+": CPU to create them", "s", key(felixName, "create_cpu_s"), key(tenth, "create_cpu_s"), atMost, 12)
		if durability == "durable" {
			p.addThresholdCell(name, name+": idle RSS", "bytes", key(felixName, "rss_bytes"), atMost, 200<<20)
		} else {
			p.addReportCell(name, name+": idle RSS of all brokers", "bytes", key(felixName, "rss_bytes"), nil)
		}
		p.addReportCell(name, name+": idle file descriptors", "", key(felixName, "descriptors"), new(key(tenth, "descriptors")))
		p.addReportCell(name, name+": idle CPU", "% of a core", key(felixName, "idle_cpu_percent"), new(key(tenth, "idle_cpu_percent")))
	}
}
