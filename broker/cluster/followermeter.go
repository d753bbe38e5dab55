package cluster

import "felix.dev/felix/broker/placement"

// followerMeter averages the traffic of follower reads, which stays on a broker when leaderships move.
type followerMeter struct {
	delivered map[placement.Unit]uint64 // the nonzero counters of the previous measurement; nil before the first
	bytes     map[uint32]float64        // exponentially decaying sums, by group
	seconds   float64
}

// add records a measurement, and returns the bytes per second of each group that has follower reads.
func (m *followerMeter) add(shards []ShardSample, elapsed, decay float64) map[uint32]int64 {
	before := *m
	m.delivered, m.bytes = map[placement.Unit]uint64{}, map[uint32]float64{}
	for i := range shards {
		if s := &shards[i]; s.FollowerDelivered > 0 {
			shard := placement.Unit{Incarnation: s.Incarnation, Shard: s.Shard}
			m.delivered[shard] = s.FollowerDelivered
			m.bytes[s.Group] += float64(increase(before.delivered[shard], s.FollowerDelivered))
		}
	}
	if before.delivered == nil { // the first measurement is only a baseline
		clear(m.bytes)
		return nil
	}
	m.seconds = m.seconds*decay + elapsed
	rates := map[uint32]int64{}
	for group := range m.bytes {
		m.bytes[group] += before.bytes[group] * decay
		if rate := int64(m.bytes[group] / m.seconds); rate > 0 {
			rates[group] = rate
		}
	}
	return rates
}

// addFollowerReads adds the rates to Unlisted, which placement treats as load that it cannot move.
func (r *loadReport) addFollowerReads(rates map[uint32]int64) {
	if len(rates) == 0 {
		return
	}
	r.FollowerOut = rates
	for _, rate := range rates {
		r.Total.Out += rate
		r.Unlisted.Out += rate
	}
}
