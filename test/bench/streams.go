package main

import (
	"fmt"
	"strconv"
)

// manyStreams compares the CPU time of creating s.streams streams with that of a tenth as many,
// and measures the idle brokers afterwards. All processes run with 1,024 file descriptors.
func (s settings) manyStreams(p *plan) {
	const tenth = "felix, a tenth of the streams"
	key := func(command, key string) value { return value{command: command, key: "streams." + key} }
	for _, durability := range []string{"durable", "quorum"} {
		run := func(name string, streams int) command {
			c := s.felix("streams", "--durability", durability, "--streams", strconv.Itoa(streams))
			c.name, c.maxFiles = name, 1024
			return c
		}
		name := fmt.Sprintf("streams, %d %s", s.streams, durability)
		p.groups = append(p.groups, group{name: name, once: true, commands: []command{run(tenth, s.streams/10), run(prod, s.streams)}})
		p.compare(name, name+": CPU to create them", "s", key(prod, "create_cpu_s"), key(tenth, "create_cpu_s"), atMost, 12)
		if durability == "durable" {
			p.judge(name, name+": idle RSS", "bytes", key(prod, "rss_bytes"), atMost, 200<<20)
		} else {
			p.report(name, name+": idle RSS of all brokers", "bytes", key(prod, "rss_bytes"), nil)
		}
		p.report(name, name+": idle file descriptors", "", key(prod, "descriptors"), new(key(tenth, "descriptors")))
		p.report(name, name+": idle CPU", "% of a core", key(prod, "idle_cpu_percent"), new(key(tenth, "idle_cpu_percent")))
	}
}
