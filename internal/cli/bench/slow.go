package bench

import (
	"context"
	"errors"
	"fmt"
)

// resumeStalled starts the stalled subscribers and waits until each has received all records or was disconnected.
func (s *session) resumeStalled(ctx context.Context) error {
	s.progress.startPhase("stalled subscribers", progressAfter, func() int64 {
		var n int64
		for _, r := range s.subscribers {
			if r.stalled {
				n += r.tally.delivered.Load()
			}
		}
		return n
	})
	defer s.progress.endPhase()
	s.startSubscribers(ctx, true)
	fanout := len(s.subscribers) / len(s.streams)
	for at, w := range s.windows {
		var late []*tally
		for _, r := range s.subscribers[at*fanout : (at+1)*fanout] {
			if r.stalled {
				late = append(late, r.tally)
			}
		}
		rest := newWindow(1, late, false)
		rest.sent.Store(w.sent.Load())
		if err := rest.drain(ctx); err != nil {
			return fmt.Errorf("bench: drain stalled subscribers: %w", err)
		}
	}
	return nil
}

// slowReport compares the healthy subscribers of runs with and without stalled subscribers.
type slowReport struct {
	// Baseline is the run without stalled subscribers, or nil if it was not requested.
	Baseline *report `json:"baseline,omitempty"`
	Healthy  int     `json:"healthy"`
	Stalled  int     `json:"stalled"`
	// PerReader is the delivery rate of one healthy subscriber.
	PerReader float64 `json:"msgs_per_s_per_reader"`
	// Kept is the healthy subscribers' rate as a fraction of the baseline rate.
	Kept *float64 `json:"healthy_rate_kept,omitempty"`
	// RSSDifference is the broker's peak RSS minus that of the baseline.
	RSSDifference *int64 `json:"broker_rss_difference_bytes,omitempty"`
}

// runSlow measures the healthy subscribers, first alone and then together with stalled ones.
func (b *bench) runSlow(ctx context.Context) (*report, error) {
	if b.p.Stalled == 0 {
		return nil, errors.New("bench: the slow scenario requires --stalled of at least 1")
	}
	var baseline *report
	if b.p.Baseline {
		alone := *b
		alone.p.Fanout, alone.p.Stalled = b.p.Fanout-b.p.Stalled, 0
		alone.drawPlot = false
		var err error
		if baseline, err = alone.runDelivery(ctx, 0); err != nil {
			return baseline, fmt.Errorf("bench: baseline: %w", err)
		}
	}
	r, err := b.runDelivery(ctx, b.p.Stalled)
	if r == nil {
		return nil, err
	}
	r.Slow = &slowReport{
		Baseline: baseline, Stalled: b.p.Stalled, Healthy: b.p.Fanout - b.p.Stalled,
		PerReader: r.MsgsPerS / float64((b.p.Fanout-b.p.Stalled)*b.p.Streams),
	}
	if baseline != nil {
		if baseline.MsgsPerS > 0 {
			kept := r.MsgsPerS / baseline.MsgsPerS
			r.Slow.Kept = &kept
		}
		if r.Broker != nil && baseline.Broker != nil {
			d := r.Broker.PeakRSS - baseline.Broker.PeakRSS
			r.Slow.RSSDifference = &d
		}
	}
	return r, err
}
