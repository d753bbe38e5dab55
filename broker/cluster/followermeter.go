package cluster

// followerMeter averages the traffic of follower reads, which stays on a broker when leaderships move.
type followerMeter struct {
	started  bool               // whether the first measurement, which is only a baseline, has ended
	newBytes map[uint32]uint64  // since the previous measurement, by group
	bytes    map[uint32]float64 // exponentially decaying sums, by group
	seconds  float64
}

// add counts bytes toward the current measurement.
func (m *followerMeter) add(group uint32, bytes uint64) {
	if m.started && bytes > 0 {
		m.newBytes[group] += bytes
	}
}

// advance completes a measurement, and returns the bytes per second of each group that has follower reads.
func (m *followerMeter) advance(elapsed, decay float64) map[uint32]int64 {
	if !m.started {
		*m = followerMeter{started: true, newBytes: map[uint32]uint64{}, bytes: map[uint32]float64{}}
		return nil
	}
	m.seconds = m.seconds*decay + elapsed
	for group := range m.bytes {
		m.bytes[group] *= decay
	}
	for group, n := range m.newBytes {
		m.bytes[group] += float64(n)
	}
	clear(m.newBytes)
	rates := map[uint32]int64{}
	for group, sum := range m.bytes {
		if rate := int64(sum / m.seconds); rate > 0 {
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
