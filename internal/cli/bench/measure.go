package bench

import (
	"context"
	"time"

	"felix.dev/felix/internal/base/cputime"
	"felix.dev/felix/internal/base/sleep"
)

// settleDelay is the time between the last subscribe and the first record, in which connections finish their
// handshakes and path MTU discovery. The benchmarks that Felix is compared with use the same delay.
const settleDelay = 200 * time.Millisecond

// measurement contains the raw results of a run, excluding the warm-up.
type measurement struct {
	elapsed   time.Duration
	published int64
	delivered int64 // records delivered to healthy subscribers
	clientCPU float64
	// idle, begin and end are the broker's usage before the load, at the start of the measurement and at its end. Each
	// is nil if unknown.
	idle, begin, end *usage
}

// measure runs the warm-up and the measurement. The work callback must publish for the given duration and at least the
// given number of records per publisher, and return once they are delivered.
func (s *session) measure(ctx context.Context, work func(context.Context, time.Duration, uint64) error) (m measurement, err error) {
	if err := sleep.For(ctx, settleDelay); err != nil {
		return m, err
	}
	if m.idle, err = s.target.usage(ctx, sampleNow); err != nil {
		return m, err
	}
	s.progress.startPhase("warm-up", time.Duration(s.p.Warmup), s.progressCount)
	if s.p.Warmup > 0 {
		if err := work(ctx, time.Duration(s.p.Warmup), 0); err != nil {
			return m, err
		}
	}
	if m.begin, err = s.target.usage(ctx, sampleBegin); err != nil {
		return m, err
	}
	perPublisher := uint64(0)
	if s.p.Volume > 0 {
		perPublisher = uint64(s.p.Volume/int64(s.p.Size)/int64(s.p.Publishers)) + 1
	}
	s.progress.startPhase(s.p.Scenario, time.Duration(s.p.Duration), s.progressCount)
	published, delivered := s.published(), s.delivered()
	cpu := cputime.Used().Seconds()
	s.clock.begin()
	start := time.Now()
	werr := work(ctx, time.Duration(s.p.Duration), perPublisher)
	m.elapsed = time.Since(start)
	after := cputime.Used().Seconds()
	m.clientCPU = after - cpu
	m.published, m.delivered = s.published()-published, s.delivered()-delivered
	s.progress.endPhase()
	if werr != nil {
		return m, werr
	}
	m.end, err = s.target.usage(ctx, sampleEnd)
	return m, err
}

// saturate publishes as fast as the windows allow, for duration d and at least the given number of records per
// publisher. It then waits for the deliveries.
func (s *session) saturate(ctx context.Context, d time.Duration, records uint64) error {
	l := phaseLimit{records: records}
	if d > 0 {
		l.until = time.Now().Add(d)
	}
	err := s.eachPublisher(ctx, func(ctx context.Context, p *publisher) error { return p.saturate(ctx, l) })
	if err != nil {
		return err
	}
	return s.drain(ctx)
}

// publishAtRate runs an open loop in which the publishers together send --rate records per second.
func (s *session) publishAtRate(ctx context.Context, d time.Duration, _ uint64) error {
	start := s.clock.now()
	step := time.Second / time.Duration(s.p.Rate)
	period := step * time.Duration(len(s.publishers))
	err := s.eachPublisher(ctx, func(ctx context.Context, p *publisher) error {
		return p.publishAtRate(ctx, start+step*time.Duration(p.id), period, start+d)
	})
	if err != nil {
		return err
	}
	// Wait until the end of the duration, so that the idle time after the last record is measured too. At a low rate,
	// keep-alives account for much of the broker's CPU time.
	if err := sleep.For(ctx, start+d-s.clock.now()); err != nil {
		return err
	}
	return s.drain(ctx)
}
