package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// These cases measure connections that each follow one key of a stream, one NATS subject or one centrifuge channel.
// A tenth of the keys has a subscriber.
var _ = addCases(func(s settings, p *plan) {
	const peakRSS = "broker_peak_rss_bytes"
	// A run starts after Felix has told 500 connections a second their probe interval. A saturated run must span a garbage
	// collection. A paced run must span every server's keep-alive period, and the longest is the two minutes of NATS.
	s.warmup = 5*time.Second + time.Duration(s.idleSubscribers)*time.Second/500
	saturated, paced := s, s
	saturated.duration, paced.duration = 15*s.duration, 120*s.duration
	for _, c := range []struct {
		transport, ours, peer, theirs string
		factor                        float64
	}{
		{"TCP", "felix-tcp", nats, "nats", 1.2},
		{"WebSocket", "felix-websocket", centrifuge, "centrifuge", 1.5},
	} {
		for _, rate := range []int{s.idleSubscribers, 0} {
			s, pace := saturated, "saturated"
			if rate > 0 {
				s, pace = paced, fmt.Sprintf("at %d/s", rate)
			}
			label := fmt.Sprintf("keyed %s, %d of %d keys %s", c.transport, s.idleSubscribers, 10*s.idleSubscribers, pace)
			name := comparePrefix + label
			load := []string{"keyed", "--fanout", strconv.Itoa(s.idleSubscribers), "--keys", strconv.Itoa(10 * s.idleSubscribers), "--rate", strconv.Itoa(rate)}
			p.addGroup(name, s.peerCommand(felixName, slices.Concat(load, []string{"--server", c.ours, "--felix", s.binary})...),
				s.peerCommand(c.peer, slices.Concat(load, []string{"--server", c.theirs})...))
			p.addRatioCell(name, label+": "+efficiency.name, efficiency.unit, perCPU(felixName), perCPU(c.peer), atLeast, c.factor)
			p.addRatioCell(name, label+": peak server RSS", residentSet.unit,
				metricRef{command: felixName, key: peakRSS}, metricRef{command: c.peer, key: peakRSS}, atMost, 1)
			p.addReportCell(name, label+": p99 latency", "us", metricRef{command: felixName, key: "p99_us"}, &metricRef{command: c.peer, key: "p99_us"})
		}
	}
})
