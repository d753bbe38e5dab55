package relay

import (
	"slices"

	"felix.dev/felix/broker/stream"
)

// trimRings shrinks the largest rings until the total is within Config.RingBytes. Evicted records are read as history.
func (r *Relay) trimRings() {
	var mirrors []*stream.Shard
	var sizes []int64
	total := int64(0)
	for _, s := range r.openStreams() {
		for _, m := range s.Mirrors() {
			n := m.RingBytes()
			mirrors, sizes, total = append(mirrors, m), append(sizes, n), total+n
		}
	}
	if total <= r.cfg.RingBytes {
		return
	}
	limit := fairShare(sizes, r.cfg.RingBytes)
	for i, m := range mirrors {
		if sizes[i] > limit {
			m.TrimRing(limit)
		}
	}
}

// fairShare returns the largest cap on sizes that keeps their sum within total.
func fairShare(sizes []int64, total int64) int64 {
	sorted := slices.Sorted(slices.Values(sizes))
	for i, n := range sorted {
		share := total / int64(len(sorted)-i)
		if n > share {
			return share
		}
		total -= n
	}
	return total
}
