package main

import "math"

// The estimate assumes relays with 4 cores and 8 GiB, and reserves half of the CPU and memory for failover and bursts.
const (
	usableCores = 2
	usableBytes = 4 << 30
)

// The keys of the metrics that estimateRelays adds.
const (
	relaysKey     = "relays_per_million"
	rssPerConnKey = "broker_rss_bytes_per_connection"
)

// estimateRelays adds to m the number of relays needed for a million subscribers, by linear extrapolation.
func (w workload) estimateRelays(m metrics) {
	cores := m[efficiency.key] * float64(w.rate) // CPU seconds per million deliveries, times millions of deliveries per second
	m[rssPerConnKey] = m[residentSet.key] / float64(w.subscribers)
	memory := m[rssPerConnKey] * 1e6
	m[relaysKey] = math.Ceil(max(cores/usableCores, memory/usableBytes))
}
