package cleaner

import (
	"context"
	"time"

	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/internal/base/sleep"
)

const (
	maxBytesPerSecond = 256 << 20
	// Shorter rests than minRest accumulate. maxRest applies after a slow sync.
	minRest, maxRest = time.Millisecond, time.Second
	// trafficInterval is the time between measurements of the broker's traffic.
	trafficInterval = 250 * time.Millisecond
	// A pass keeps up if it reads and writes keepUpFactor times the growth of the compacted logs.
	keepUpFactor = 8
	// A pass rests for a multiple of the time that it worked.
	shortRests, longRests = 1, 3
)

// traffic has totals over the broker's logs. Only their changes are meaningful.
type traffic struct {
	offsets        uint64
	compactedBytes int64
}

// Plus implements registry.Summand.
func (t traffic) Plus(u traffic, sign int64) traffic {
	return traffic{t.offsets + u.offsets*uint64(sign), t.compactedBytes + u.compactedBytes*sign}
}

func measureTraffic(st *registry.Stream) (t traffic) {
	for _, k := range st.LocalShards() {
		t.offsets += k.Mark()
		if k.Segments != nil && st.Entry.Spec.Compaction.Enabled {
			t.compactedBytes += k.Segments.Stats().Bytes
		}
	}
	return t
}

// restsFor favours the latency of publishes, unless there are none or the pass would fall behind them. passBytes is
// what the pass read and wrote between the measurements.
func restsFor(before, after traffic, passBytes int64) int {
	if after.offsets == before.offsets || keepUpFactor*(after.compactedBytes-before.compactedBytes) > passBytes {
		return shortRests
	}
	return longRests
}

// pacer limits the reads and writes of a pass to maxBytesPerSecond and to a share of the time. The pass therefore slows
// down when the disk or the processors are busy.
type pacer struct {
	resumedAt time.Time
	bytes     int64 // since resumedAt
	rests     int
	yieldAt   time.Time // when other work may interrupt the pass again

	measure    func() traffic
	traffic    traffic
	measuredAt time.Time // zero until the first rest, so that a short pass measures nothing
	passBytes  int64     // since measuredAt
}

func newPacer(measure func() traffic) *pacer {
	return &pacer{resumedAt: time.Now(), rests: shortRests, measure: measure}
}

func (p *pacer) wait(ctx context.Context, bytes int) error {
	p.bytes += int64(bytes)
	worked := time.Since(p.resumedAt)
	if restAfter(worked, p.bytes, shortRests) < minRest {
		return ctx.Err()
	}
	if p.passBytes += p.bytes; time.Since(p.measuredAt) >= trafficInterval {
		now := p.measure()
		if !p.measuredAt.IsZero() {
			p.rests = restsFor(p.traffic, now, p.passBytes)
		}
		p.traffic, p.measuredAt, p.passBytes = now, time.Now(), 0
	}
	err := sleep.For(ctx, restAfter(worked, p.bytes, p.rests))
	p.resumedAt, p.bytes = time.Now(), 0
	return err
}

// yield runs other work for at most half of the time, and does not count it as the work of the pass.
func (p *pacer) yield(other func()) {
	if begin := time.Now(); !begin.Before(p.yieldAt) {
		other()
		took := time.Since(begin)
		p.resumedAt, p.yieldAt = p.resumedAt.Add(took), begin.Add(2*took)
	}
}

func restAfter(worked time.Duration, bytes int64, rests int) time.Duration {
	return max(min(worked*time.Duration(rests), maxRest), time.Duration(bytes)*time.Second/maxBytesPerSecond-worked)
}
