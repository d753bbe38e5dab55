package main

import "testing"

func TestRelayEstimateUsesTheScarcerResource(t *testing.T) {
	// A million subscribers need 38.1 GiB, and 5 cores for each record per second.
	for rate, want := range map[int]float64{1: 10, 10: 25} {
		m := metrics{efficiency.key: 5, residentSet.key: 1000 * 40 << 10}
		workload{subscribers: 1000, rate: rate}.estimateRelays(m)
		if m[relaysKey] != want {
			t.Errorf("%d records/s: %v relays, want %v", rate, m[relaysKey], want)
		}
	}
}
