package bench

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/cputime"
	"felix.dev/felix/internal/base/sleep"
)

// reconnectTimeout limits the wait for all subscribers to resume in the reconnect scenario.
const reconnectTimeout = 2 * time.Minute

// replay fills the streams, restarts the broker to empty its tail rings, and reads the streams from the start.
func (b *bench) replay(ctx context.Context) (*report, error) {
	b.p.Acked = true
	return b.runWithRestart(ctx, func(s *session) error {
		return errors.Join(s.fillStreams(ctx), s.close())
	}, func(s *session) error {
		s.subscribeConfig.Start = client.Earliest()
		if err := s.subscribe(ctx, s.p.Fanout, 0, false); err != nil {
			return err
		}
		for _, w := range s.windows {
			w.sent.Store(s.published() / int64(len(s.streams)))
		}
		s.startSubscribers(ctx, false)
		return s.drain(ctx)
	})
}

// fillStreams publishes --volume bytes to each stream without waiting for subscribers.
func (s *session) fillStreams(ctx context.Context) error {
	if err := s.openPublishers(ctx, 1); err != nil {
		return err
	}
	for _, p := range s.publishers {
		p.window = newWindow(s.p.windowRecords(), nil, false)
	}
	return s.saturate(ctx, 0, uint64(s.p.Volume/int64(s.p.Size*s.p.Publishers))+1)
}

// reconnect restarts the broker and measures the time until every subscriber has resumed and received a new record.
func (b *bench) reconnect(ctx context.Context) (*report, error) {
	b.p.Acked = true
	if b.p.Conns == 0 {
		b.p.Conns = b.p.subscriptions()
	}
	return b.runWithRestart(ctx, func(s *session) error {
		s.subscribeConfig = client.SubscribeConfig{} // the other scenarios do not resume
		if err := s.subscribe(ctx, s.p.Fanout, 0, false); err != nil {
			return err
		}
		for _, w := range s.windows {
			w.stallTimeout = reconnectTimeout
		}
		s.startSubscribers(ctx, false)
		return nil
	}, func(s *session) error {
		// Retry, because the publisher's handshake competes with those of the reconnecting subscribers.
		for deadline := time.Now().Add(reconnectTimeout); ; {
			err := s.openPublishers(ctx, 1)
			if err == nil {
				return s.saturate(ctx, 0, 1)
			}
			if time.Now().After(deadline) || sleep.For(ctx, 100*time.Millisecond) != nil {
				return err
			}
		}
	})
}

// runWithRestart calls the prepare callback, restarts the broker, and measures the work callback.
func (b *bench) runWithRestart(ctx context.Context, prepare, work func(*session) error) (*report, error) {
	return b.withTarget(ctx, func(t target) (*report, error) {
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		var m measurement
		if err = prepare(s); err == nil {
			m, err = s.measureAfterRestart(ctx, work)
		}
		if err := errors.Join(err, s.close()); err != nil {
			return nil, err
		}
		r := newReport(s, m)
		all, _ := s.totals()
		r.setTotals(all)
		return r, errors.Join(s.checkNoDrops(all), all.err())
	})
}

func (s *session) measureAfterRestart(ctx context.Context, work func(*session) error) (m measurement, err error) {
	if m.begin, err = s.target.usage(ctx, sampleRestart); err != nil {
		return m, err
	}
	before := cputime.Used().Seconds()
	start := time.UnixMicro(m.begin.RestartedAt) // use the broker's timestamp, because reconnecting clients delay this goroutine
	if err := work(s); err != nil {
		return m, err
	}
	after := cputime.Used().Seconds()
	m.idle, m.elapsed, m.clientCPU, m.delivered = m.begin, time.Since(start), after-before, s.delivered()
	m.end, err = s.target.usage(ctx, sampleEnd)
	return m, err
}
