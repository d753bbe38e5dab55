package cluster

import (
	"cmp"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/placement"
)

// Measurement is a sample of a broker's disk and shards.
type Measurement struct {
	DiskTotal, DiskFree int64 // both 0 if unknown
	// StateLimit is the most memory that shards may use, or 0 if there is no limit. StateFree is the unused part.
	StateLimit, StateFree int64
	// StateReserve is the most that admitted state can exceed StateLimit.
	StateReserve int64
	Shards       []ShardSample
}

// ShardSample is the size and the traffic counters of a shard that is open on this broker.
type ShardSample struct {
	Incarnation string
	Shard       uint32
	Group       uint32 // the group of a Quorum shard; otherwise 0
	Serving     bool   // this broker owns or leads the shard
	Volatile    bool   // the shard belongs to a Memory stream
	Unloaded    bool   // the shard's state does not fit in memory, and StateBytes is a lower bound

	Bytes, StateBytes    int64
	Published, Delivered uint64 // bytes since the shard was opened
	FollowerDelivered    uint64 // the same for follower reads, which Delivered omits

	incoming bool // the sample is of an incomplete copy that is moving to this broker
	refused  bool // the copy has stopped for lack of disk space or memory
	outrun   bool // the copy has stopped because it cannot catch up with the shard's writes
}

// The meter's periods, in status exchange intervals.
const (
	smoothingIntervals = 4 // time constant of the moving average
	steadyIntervals    = 3 // time after which a new average is representative
	handoverIntervals  = 6 // time for which a broker keeps reporting a unit that it no longer serves
)

// Limits on the shards that a report lists one by one. The others are summed, so that the size of a report does not
// depend on the number of streams.
const (
	maxListedShards  = 32 // by size, by traffic, among the unloaded shards, and among the shards that have left
	maxListedMemory  = 4  // Memory shards, which are listed only to explain an imbalance
	minListedBytes   = 64 << 10
	minListedTraffic = 64 // bytes per second
)

// loadMeter turns measurements into load reports with smoothed rates. It is not safe for concurrent use.
type loadMeter struct {
	interval      time.Duration
	first, latest time.Time // times of the first and the latest measurement
	counters      map[placement.Unit]shardCounters
	units         map[placement.Unit]*unitMeter
	followers     followerMeter
}

// shardCounters holds a shard's counters at a measurement.
type shardCounters struct {
	published, delivered uint64
	at                   time.Time
}

// unitMeter is the size and the moving average of the traffic of a group or an unreplicated shard.
type unitMeter struct {
	bytes, stateBytes                             int64
	volatile, incoming, refused, outrun, unloaded bool

	in, out, seconds float64 // exponentially decaying sums; a rate is a sum divided by seconds

	seenAt       time.Time // last measurement that included the unit
	servedAt     time.Time // last measurement at which this broker served the unit
	servingSince time.Time

	newIn, newOut uint64 // bytes since the previous measurement
}

func newLoadMeter(interval time.Duration) *loadMeter {
	return &loadMeter{interval: interval, counters: make(map[placement.Unit]shardCounters), units: make(map[placement.Unit]*unitMeter)}
}

// add records a measurement that was taken at now, and returns the resulting report. now must increase with each call.
func (m *loadMeter) add(now time.Time, sample *Measurement) *loadReport {
	if m.first.IsZero() {
		m.first = now
	}
	for i := range sample.Shards {
		m.addShard(now, &sample.Shards[i])
	}
	for key, c := range m.counters {
		if !c.at.Equal(now) {
			delete(m.counters, key)
		}
	}
	elapsed := now.Sub(m.latest).Seconds()
	decay := math.Exp(-elapsed / (smoothingIntervals * m.interval).Seconds())
	for key, u := range m.units {
		switch {
		case now.Sub(u.seenAt) > handoverIntervals*m.interval:
			delete(m.units, key)
		case u.servedAt.Equal(now) && u.servingSince.Before(now):
			u.in, u.out, u.seconds = u.in*decay+float64(u.newIn), u.out*decay+float64(u.newOut), u.seconds*decay+elapsed
		}
	}
	m.latest = now
	r := m.report(now)
	r.addFollowerReads(m.followers.add(sample.Shards, elapsed, decay))
	r.DiskTotal, r.DiskFree, r.StateLimit, r.StateFree = sample.DiskTotal, sample.DiskFree, sample.StateLimit, sample.StateFree
	r.StateReserve = sample.StateReserve
	return r
}

func (m *loadMeter) addShard(now time.Time, s *ShardSample) {
	shard := placement.Unit{Incarnation: s.Incarnation, Shard: s.Shard}
	key := shard
	if s.Group != 0 {
		key = placement.Unit{Group: s.Group}
	}
	u := m.units[key]
	if u == nil {
		u = &unitMeter{}
		m.units[key] = u
	}
	if s.incoming && u.seenAt.Equal(now) { // the move has just finished
		return
	}
	if !u.seenAt.Equal(now) {
		u.seenAt, u.bytes, u.stateBytes, u.newIn, u.newOut, u.unloaded = now, 0, 0, 0, 0, false
	}
	u.bytes, u.stateBytes = u.bytes+s.Bytes, u.stateBytes+s.StateBytes
	u.volatile, u.incoming, u.refused, u.outrun = s.Volatile, s.incoming, s.refused, s.outrun
	u.unloaded = u.unloaded || s.Unloaded
	if !s.Serving {
		return
	}
	if !u.servedAt.Equal(now) {
		if u.servedAt.IsZero() || !u.servedAt.Equal(m.latest) {
			u.servingSince, u.in, u.out, u.seconds = now, 0, 0, 0
		}
		u.servedAt = now
	}
	// The first sample is only a baseline, because it includes records that were replayed or replicated earlier.
	if before, ok := m.counters[shard]; ok {
		u.newIn += increase(before.published, s.Published)
		u.newOut += increase(before.delivered, s.Delivered)
	}
	m.counters[shard] = shardCounters{s.Published, s.Delivered, now}
}

// increase returns the growth of a counter that restarts at zero when its shard is reopened.
func increase(before, after uint64) uint64 {
	if after < before {
		return after
	}
	return after - before
}

func (m *loadMeter) unitReport(now time.Time, key placement.Unit, u *unitMeter) unitReport {
	r := unitReport{
		Group: key.Group, Incarnation: key.Incarnation, Shard: key.Shard, Gone: !u.seenAt.Equal(now), Incoming: u.incoming, Refused: u.refused,
		Outrun: u.outrun, Unloaded: u.unloaded, usageReport: usageReport{Bytes: u.bytes, StateBytes: u.stateBytes},
	}
	switch {
	case u.seconds == 0 || now.Sub(u.servedAt) > handoverIntervals*m.interval:
		return r
	case !u.servedAt.Equal(now):
		r.Rates = ratesFormer
	case now.Sub(u.servingSince) < steadyIntervals*m.interval:
		r.Rates = ratesNew
	default:
		r.Rates = ratesSteady
	}
	r.In, r.Out = int64(u.in/u.seconds), int64(u.out/u.seconds)
	return r
}

func (m *loadMeter) report(now time.Time) *loadReport {
	out := &loadReport{Measured: true, Steady: now.Sub(m.first) >= steadyIntervals*m.interval}
	var durable, volatile, unloaded, gone []unitReport
	for key, u := range m.units {
		r := m.unitReport(now, key, u)
		out.Total = out.Total.plus(r.current())
		significant := r.size() >= minListedBytes || r.traffic() >= minListedTraffic
		switch {
		case r.Group != 0 && r.usageReport != (usageReport{}), r.Incoming && !r.Gone:
			out.Units = append(out.Units, r)
		case r.Group != 0, r.Gone && !significant:
		case r.Gone:
			gone = append(gone, r)
		case r.Unloaded:
			unloaded = append(unloaded, r)
		case !significant:
			out.addUnlisted(&r)
		case u.volatile:
			volatile = append(volatile, r)
		default:
			durable = append(durable, r)
		}
	}
	out.listTop(gone, maxListedShards, unitReport.traffic)
	durable = append(durable, out.listTop(unloaded, maxListedShards, unitReport.size)...)
	durable = out.listTop(durable, maxListedShards, unitReport.size)
	durable = out.listTop(durable, maxListedShards, unitReport.traffic)
	for _, r := range append(durable, out.listTop(volatile, maxListedMemory, unitReport.traffic)...) {
		out.addUnlisted(&r)
	}
	slices.SortFunc(out.Units, compareUnits)
	return out
}

// listTop adds the n units with the highest measure to the report, and returns the others.
func (r *loadReport) listTop(units []unitReport, n int, measure func(unitReport) int64) (others []unitReport) {
	slices.SortFunc(units, func(a, b unitReport) int { return cmp.Or(cmp.Compare(measure(b), measure(a)), compareUnits(a, b)) })
	n = min(n, len(units))
	r.Units = append(r.Units, units[:n]...)
	return units[n:]
}

func (r *loadReport) addUnlisted(u *unitReport) {
	r.Unlisted = r.Unlisted.plus(u.current())
	r.Largest.Bytes, r.Largest.StateBytes = max(r.Largest.Bytes, u.Bytes), max(r.Largest.StateBytes, u.StateBytes)
	r.UnlistedShards++
}

func compareUnits(a, b unitReport) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Shard, b.Shard))
}
