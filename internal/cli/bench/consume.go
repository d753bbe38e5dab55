package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/cputime"
)

const (
	scenarioConsume = "consume"
	consumeGroup    = "bench"
	consumeTimeout  = 5 * time.Minute
)

// consume fills a stream and measures the time until a consumer group has acknowledged every record.
func (b *bench) consume(ctx context.Context) (*report, error) {
	if b.p.Streams != 1 || b.p.Fanout != 1 || b.p.Durability == durabilityMemory {
		return nil, &UsageError{errors.New("consume requires one durable or quorum stream and --fanout 1")}
	}
	b.p.Acked = true
	return b.withTarget(ctx, func(t target) (_ *report, err error) {
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, s.close()) }()
		c, err := s.dial(ctx)
		if err != nil {
			return nil, err
		}
		if err := s.resetGroup(ctx, c); err != nil {
			return nil, err
		}
		if err := s.fillStreams(ctx); err != nil {
			return nil, err
		}
		return s.drainGroup(ctx, c)
	})
}

// resetGroup recreates the group at the end of the stream.
func (s *session) resetGroup(ctx context.Context, c *client.Client) error {
	if shards, err := c.Shards(ctx, s.streams[0]); err != nil {
		return err
	} else if shards.Count > 1 && s.p.Keys > 0 {
		return &UsageError{errors.New("--keys requires a stream with one shard")}
	}
	g := c.Group(s.streams[0], consumeGroup)
	_, err := g.Delete(ctx, 0) // an earlier run on this stream may have used other settings
	switch {
	case err != nil:
	case s.p.Ordered:
		_, err = g.Configure(ctx, client.GroupConfig{Ordered: true, Start: new(client.Latest())})
	default:
		_, err = g.Seek(ctx, 0, client.Latest())
	}
	return err
}

func (s *session) drainGroup(ctx context.Context, c *client.Client) (_ *report, err error) {
	var m measurement
	if m.begin, err = s.target.usage(ctx, sampleBegin); err != nil {
		return nil, err
	}
	sum, seen := totals{Expected: s.published()}, make([][]bool, len(s.publishers))
	for i, p := range s.publishers {
		seen[i] = make([]bool, p.seq)
	}
	consuming, stop := context.WithTimeout(ctx, consumeTimeout)
	defer stop()
	all, ended := make(chan struct{}), make(chan error, 1)
	var mu sync.Mutex // guards sum, seen and reordered
	reordered := 0
	before := cputime.Used().Seconds()
	start := time.Now()
	go func() {
		defer stop()
		ended <- c.Consume(consuming, s.streams[0], consumeGroup, client.ConsumeConfig{Concurrency: s.p.Handlers}, func(_ context.Context, d client.Delivery) error {
			mu.Lock()
			defer mu.Unlock()
			switch r, v := s.pattern.read(d.Payload); {
			case v != verdictValid || int(r.publisher) >= len(seen) || r.seq >= uint64(len(seen[r.publisher])):
				sum.Damaged++
			case seen[r.publisher][r.seq]:
				sum.Repeated++
			default:
				if keys := uint64(s.p.Keys); s.p.Ordered && r.seq >= keys && !seen[r.publisher][r.seq-keys] {
					reordered++
				}
				seen[r.publisher][r.seq] = true
				if sum.Delivered++; sum.Delivered == sum.Expected {
					close(all)
				}
			}
			return nil
		})
	}()
	select {
	case <-all:
	case <-consuming.Done():
	}
	for info := (client.GroupInfo{Lag: 1}); err == nil && info.Lag > 0; {
		info, err = c.Group(s.streams[0], consumeGroup).Describe(consuming, 0)
	}
	after := cputime.Used().Seconds()
	m.idle, m.elapsed, m.clientCPU, m.delivered = m.begin, time.Since(start), after-before, sum.Expected
	if err == nil {
		m.end, err = s.target.usage(ctx, sampleEnd)
	}
	stop()
	if err := errors.Join(<-ended, err); err != nil {
		return nil, err
	}
	r := newReport(s, m)
	r.setTotals(sum)
	if reordered > 0 {
		return r, fmt.Errorf("bench: %d records were delivered before an earlier record of their key", reordered)
	}
	return r, sum.err()
}
