package bench

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// idleReport describes the broker's memory and CPU usage for subscriptions that receive no records.
type idleReport struct {
	Subscriptions int   `json:"subscriptions"`
	Before        int64 `json:"broker_rss_before_bytes"`
	After         int64 `json:"broker_rss_after_bytes"`
	// CPU is a percentage of one core, averaged over the configured duration.
	CPU float64 `json:"broker_cpu_percent"`
	// The remaining fields are growth per subscription. Each is the RSS growth. Trimmed is the RSS growth after the
	// broker has returned free memory to the operating system, which an idle broker eventually does automatically.
	Each       float64 `json:"broker_rss_bytes_per_subscription"`
	Trimmed    float64 `json:"broker_rss_bytes_per_subscription_trimmed"`
	Heap       float64 `json:"broker_heap_bytes_per_subscription"`
	Stacks     float64 `json:"broker_stack_bytes_per_subscription"`
	Goroutines float64 `json:"broker_goroutines_per_subscription"`
}

// runIdle opens the subscriptions, measures the broker's CPU usage after the warm-up, and compares its memory with that
// before. It then publishes one record per stream to verify the subscriptions.
func (b *bench) runIdle(ctx context.Context) (*report, error) {
	return b.withTarget(ctx, func(t target) (*report, error) {
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		idle, err := s.measureIdleSubscriptions(ctx)
		var m measurement
		if err == nil {
			if err = s.openPublishers(ctx, 1); err == nil {
				s.startSubscribers(ctx, false)
				start := time.Now()
				err = s.saturate(ctx, 0, 1)
				m.elapsed = time.Since(start)
				m.published, m.delivered = s.published(), s.delivered()
			}
		}
		err = errors.Join(err, s.close())
		if m.elapsed == 0 {
			return nil, err
		}
		r := newReport(s, m)
		r.Idle = idle
		all, _ := s.totals()
		r.setTotals(all)
		return r, errors.Join(err, s.checkNoDrops(all), all.err())
	})
}

func (s *session) measureIdleSubscriptions(ctx context.Context) (*idleReport, error) {
	before, err := s.target.usage(ctx, sampleAfterTrim)
	if err != nil {
		return nil, err
	}
	if before == nil {
		return nil, errors.New("bench: idle: --broker-pid is required to measure a running broker's memory")
	}
	if err := s.subscribe(ctx, s.p.Fanout, 0, false); err != nil {
		return nil, err
	}
	cpu, err := s.measureIdleCPU(ctx)
	if err != nil {
		return nil, err
	}
	after, err := s.target.usage(ctx, sampleAfterGC)
	if err != nil {
		return nil, err
	}
	trimmed, err := s.target.usage(ctx, sampleAfterTrim)
	if err != nil {
		return nil, err
	}
	n := float64(s.p.subscriptions())
	return &idleReport{
		Subscriptions: s.p.subscriptions(),
		Before:        before.RSS, After: after.RSS, CPU: cpu,
		Each:       float64(after.RSS-before.RSS) / n,
		Trimmed:    float64(trimmed.RSS-before.RSS) / n,
		Heap:       (float64(after.Heap) - float64(before.Heap)) / n,
		Stacks:     (float64(after.Stacks) - float64(before.Stacks)) / n,
		Goroutines: float64(after.Goroutines-before.Goroutines) / n,
	}, nil
}

// measureIdleCPU waits for the warm-up, and returns the broker's CPU usage over the configured duration as a percentage
// of one core.
func (s *session) measureIdleCPU(ctx context.Context) (float64, error) {
	m, err := s.measure(ctx, func(ctx context.Context, d time.Duration, _ uint64) error { return sleep.For(ctx, d) })
	if err != nil {
		return 0, err
	}
	return 100 * (m.end.CPU - m.begin.CPU) / m.elapsed.Seconds(), nil
}
