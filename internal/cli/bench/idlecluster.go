package bench

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// idleClusterReport is the cost of a cluster with idle streams, summed over all brokers.
type idleClusterReport struct {
	Streams int     `json:"streams"`
	Create  float64 `json:"create_s"` // time to create the streams sequentially through one broker
	// CPU is a percentage of one core, averaged over Seconds.
	CPU         float64 `json:"cpu_percent"`
	Seconds     float64 `json:"seconds"`
	Syncs       float64 `json:"syncs"`
	RSS         int64   `json:"rss_bytes"`
	Heap        uint64  `json:"heap_bytes"`
	Goroutines  int     `json:"goroutines"`
	Descriptors int     `json:"descriptors"`
	Switches    float64 `json:"switches_per_s"`

	Brokers []memberReport `json:"brokers,omitempty"`
}

// streamsToVerify is the number of streams that are published to after the idle period, to verify that they work.
const streamsToVerify = 64

// idleCluster creates the streams, waits for the warm-up, and measures the idle cluster's resource usage for the
// configured duration. It then checks that the first streamsToVerify streams accept and deliver a record.
func (b *bench) idleCluster(ctx context.Context) (*report, error) {
	return b.withTarget(ctx, func(t target) (*report, error) {
		begun := time.Now()
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		created := time.Since(begun)
		idle, err := s.measureIdle(ctx)
		var r *report
		if err == nil {
			idle.Create = created.Seconds()
			r, err = s.verifyStreams(ctx)
		}
		if r != nil {
			r.IdleCluster = idle
		}
		return r, errors.Join(err, s.close())
	})
}

// measureIdle waits for the warm-up and measures the target's usage without load.
func (s *session) measureIdle(ctx context.Context) (*idleClusterReport, error) {
	s.progress.startPhase("settling", time.Duration(s.p.Warmup), s.progressCount)
	if err := sleep.For(ctx, time.Duration(s.p.Warmup)); err != nil {
		return nil, err
	}
	begin, err := s.target.usage(ctx, sampleBegin)
	if err != nil {
		return nil, err
	}
	if begin == nil {
		return nil, errors.New("bench: idle-cluster: cannot measure a running cluster; omit --addr and --context")
	}
	start := time.Now()
	s.progress.startPhase("idle", time.Duration(s.p.Duration), s.progressCount)
	if err := sleep.For(ctx, time.Duration(s.p.Duration)); err != nil {
		return nil, err
	}
	end, err := s.target.usage(ctx, sampleEnd)
	if err != nil {
		return nil, err
	}
	s.progress.endPhase()
	seconds := time.Since(start).Seconds()
	out := &idleClusterReport{
		Streams: len(s.streams), CPU: (end.CPU - begin.CPU) / seconds * 100, Seconds: seconds, Descriptors: end.Descriptors,
		RSS: end.RSS, Heap: end.Heap, Goroutines: end.Goroutines, Switches: float64(end.Switches-begin.Switches) / seconds,
	}
	if c, ok := s.target.(*cluster); ok {
		out.Brokers, out.Syncs = c.memberUsage()
	}
	return out, nil
}

// verifyStreams publishes one record to each of the first streamsToVerify streams and reads them back.
func (s *session) verifyStreams(ctx context.Context) (*report, error) {
	p := *s.p
	p.Streams, p.Acked, p.Duration, p.Warmup, p.Volume = min(len(s.streams), streamsToVerify), true, 1, 0, 1
	s.p, s.streams = &p, s.streams[:p.Streams]
	return s.publishAcked(ctx)
}

func (i *idleClusterReport) summarize(line func(name, format string, args ...any)) {
	line("created", "%d streams in %.1f s", i.Streams, i.Create)
	line("idle", "%.2f %% of one core for all brokers, %.0f data syncs, %.0f context switches/s, over %.0f s", i.CPU, i.Syncs, i.Switches, i.Seconds)
	line("", "RSS %s, heap %s, %d goroutines in total", formatMiB(i.RSS), formatMiB(int64(i.Heap)), i.Goroutines)
}
