package cluster

import (
	"math"
	"time"

	"felix.dev/felix/broker/placement"
)

// unitMeter is the size and the moving average of the traffic of a group or an unreplicated shard.
type unitMeter struct {
	open     shardSums    // over the last samples of the unit's shards
	copying  *ShardSample // the incomplete copy of the current measurement, or nil
	volatile bool

	// The next fields describe the unit at seenAt.
	bytes, stateBytes                   int64
	incoming, refused, outrun, unloaded bool

	in, out, seconds float64 // exponentially decaying sums; a rate is a sum divided by seconds

	seenAt       time.Time // last measurement that included the unit
	servedAt     time.Time // last measurement at which this broker served the unit
	servingSince time.Time

	newIn, newOut uint64 // bytes since the previous measurement
}

type shardSums struct{ shards, serving, unloaded, bytes, stateBytes int64 }

// add adds a sample if sign is 1, and removes it if sign is -1.
func (t *shardSums) add(s *ShardSample, sign int64) {
	t.shards += sign
	t.bytes += sign * s.Bytes
	t.stateBytes += sign * s.StateBytes
	if s.Serving {
		t.serving += sign
	}
	if s.Unloaded {
		t.unloaded += sign
	}
}

// decayOver returns the factor by which the sums of a moving average shrink in the given time.
func decayOver(elapsed, interval time.Duration) float64 {
	return math.Exp(-elapsed.Seconds() / (smoothingIntervals * interval).Seconds())
}

// advance completes the measurement at now. The one before it was at previous.
func (u *unitMeter) advance(now, previous time.Time, decay float64) {
	copying, newIn, newOut := u.copying, u.newIn, u.newOut
	u.copying, u.newIn, u.newOut = nil, 0, 0
	switch {
	case u.open.shards > 0: // a move that has just finished still has its copy
		u.bytes, u.stateBytes, u.unloaded = u.open.bytes, u.open.stateBytes, u.open.unloaded > 0
		u.incoming, u.refused, u.outrun = false, false, false
	case copying != nil:
		u.bytes, u.stateBytes, u.unloaded, u.volatile = copying.Bytes, copying.StateBytes, false, false
		u.incoming, u.refused, u.outrun = true, copying.refused, copying.outrun
	default:
		return
	}
	u.seenAt = now
	if u.open.serving == 0 {
		return
	}
	if u.servedAt.IsZero() || !u.servedAt.Equal(previous) {
		u.servingSince, u.in, u.out, u.seconds = now, 0, 0, 0
	} else {
		u.in, u.out = u.in*decay+float64(newIn), u.out*decay+float64(newOut)
		u.seconds = u.seconds*decay + now.Sub(previous).Seconds()
	}
	u.servedAt = now
}

// skipTo has the effect of one measurement without traffic in each interval up to now, for a unit that is served.
func (u *unitMeter) skipTo(now time.Time, interval time.Duration) {
	decay := decayOver(now.Sub(u.servedAt), interval)
	steadySeconds := interval.Seconds() / (1 - decayOver(interval, interval))
	u.in, u.out, u.seconds = u.in*decay, u.out*decay, u.seconds*decay+steadySeconds*(1-decay)
	u.seenAt, u.servedAt = now, now
}

func (u *unitMeter) report(now time.Time, key placement.Unit, interval time.Duration) unitReport {
	r := unitReport{
		Group: key.Group, Incarnation: key.Incarnation, Shard: key.Shard, Gone: !u.seenAt.Equal(now), Incoming: u.incoming, Refused: u.refused,
		Outrun: u.outrun, Unloaded: u.unloaded, usageReport: usageReport{Bytes: u.bytes, StateBytes: u.stateBytes},
	}
	switch {
	case u.seconds == 0 || now.Sub(u.servedAt) > handoverIntervals*interval:
		return r
	case !u.servedAt.Equal(now):
		r.Rates = ratesFormer
	case now.Sub(u.servingSince) < steadyIntervals*interval:
		r.Rates = ratesNew
	default:
		r.Rates = ratesSteady
	}
	r.In, r.Out = int64(u.in/u.seconds), int64(u.out/u.seconds)
	return r
}
