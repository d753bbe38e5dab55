package main

import (
	"fmt"
	"strconv"
)

// quorumCases compares acknowledged publishes to a stream with three replicas against a three-server JetStream stream. Felix
// is measured through the leader and through a follower.
func (s settings) quorumCases(p *plan) {
	for _, bytes := range []int{256, 4096} {
		for _, n := range []int{1, 64, 512} {
			name := fmt.Sprintf("quorum, %d in flight x %s", n, formatSize(bytes))
			run := func(name, through string) command {
				c := s.felixCommand("publish", "--durability", "quorum", "--through", through, "--size", strconv.Itoa(bytes),
					"--publishers", strconv.Itoa(n), "--duration", s.duration.String(), "--warmup", "500ms")
				c.name = name
				return c
			}
			p.addGroup(name,
				run(felixName, "leader"),
				s.peerCommand(jetStreamR3, "publish", "--size", strconv.Itoa(bytes), "--publishers", strconv.Itoa(n), "--replicas", "3", "--warmup", "500ms"),
				run(felixViaFollower, "follower"))
			reference := func(key string) *metricRef { return &metricRef{command: jetStreamR3, key: key} }
			if n == 64 && bytes == 256 {
				p.addRatioCell(name, name+", acked/s", "1/s", rate(felixName), rate(jetStreamR3), atLeast, 3)
			} else {
				p.addReportCell(name, name+", acked/s", "1/s", rate(felixName), reference("msgs_per_s"))
			}
			for _, q := range []string{"p50", "p99"} {
				p.addReportCell(name, name+", "+q, "us", metricRef{command: felixName, key: q + "_us"}, reference(q+"_us"))
			}
			if n == 1 && bytes == 256 {
				p.addThresholdCell(name, name+", p50 in data syncs of the idle disk", "", metricRef{command: felixName, key: "cluster.p50_per_disk_sync"}, atMost, 4.5)
				p.addReportCell(name, "data sync of the idle disk, p50", "us", metricRef{command: felixName, key: "cluster.disk_sync_p50_us"}, nil)
			}
			p.addReportCell(name, name+", CPU of the brokers per million", "s", cpuCost(felixName), reference("broker_cpu_s_per_mdeliveries"))
			p.addReportCell(name, name+", through a follower, acked/s", "1/s", rate(felixViaFollower), reference("msgs_per_s"))
			for _, q := range []string{"p50", "p99"} {
				p.addReportCell(name, name+", through a follower, "+q, "us", metricRef{command: felixViaFollower, key: q + "_us"}, nil)
			}
		}
	}
}

// failoverCases measures the time from killing the leader to the next acknowledgement.
func (s settings) failoverCases(p *plan) {
	const kills = 10
	name := fmt.Sprintf("failover, %d kills, default timeouts", kills)
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{{
		name: felixName, tool: felix, args: []string{"demo", "failover", "--kills", strconv.Itoa(kills), "-o", "json"},
	}}})
	p.addThresholdCell(name, name+": from the kill to the next acknowledgement, median", "ms", metricRef{command: felixName, key: "next_ack_ms.median"}, atMost, 2000)
	for _, q := range []string{"least", "most"} {
		p.addReportCell(name, name+": "+q, "ms", metricRef{command: felixName, key: "next_ack_ms." + q}, nil)
	}
	for _, key := range []string{"lost", "repeated"} {
		p.addThresholdCell(name, name+": "+key, "records", metricRef{command: felixName, key: key}, atMost, 0)
	}
}

func (s settings) idleClusterCases(p *plan) {
	const streams = 1000
	name := fmt.Sprintf("idle cluster, 8 groups, %d quorum streams", streams)
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: []command{
		s.felixCommand("idle-cluster", "--streams", strconv.Itoa(streams)),
	}})
	key := func(k string) metricRef { return metricRef{command: felixName, key: "idle_cluster." + k} }
	p.addThresholdCell(name, name+": CPU of all brokers", "% of a core", key("cpu_percent"), atMost, 5)
	p.addThresholdCell(name, name+": data syncs", "syncs", key("syncs"), atMost, 0)
	p.addReportCell(name, name+": RSS of all brokers", "bytes", key("rss_bytes"), nil)
	p.addReportCell(name, name+": time to create the streams", "s", key("create_s"), nil)
}
