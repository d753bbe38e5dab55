package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/test/kube/e2e/ledger"
	"felix.dev/felix/test/kube/e2e/report"
)

// subscriberPool runs many subscribers of a stream's first shard over several connections. Another load client,
// identified by --run, publishes the records.
type subscriberPool struct {
	settings
	progress
	log       *slog.Logger
	followers []*ledger.Follower
	openCount atomic.Int64
	dialing   chan struct{}
}

// maxDials limits concurrent handshakes, so that a large pool does not exceed its own timeouts.
const maxDials = 32

func newSubscriberPool(s settings, log *slog.Logger) *subscriberPool {
	c := &subscriberPool{settings: s, log: log, dialing: make(chan struct{}, maxDials), progress: progress{stopping: make(chan struct{})}}
	for range s.poolSize {
		c.followers = append(c.followers, ledger.Follow(s.runID, s.publishers))
	}
	return c
}

func (c *subscriberPool) report() report.Report {
	out := report.Report{Run: c.runID, Crowd: &report.Crowd{Subscriptions: int(c.openCount.Load())}}
	for i, f := range c.followers {
		counts := f.Followed()
		out.Received += counts.Received
		out.Repeated += counts.Repeated
		out.Lost += counts.Missing
		out.Gaps += counts.Gaps
		out.Crowd.Before = max(out.Crowd.Before, counts.Before)
		if out.Crowd.Least = min(out.Crowd.Least, counts.Position); i == 0 {
			out.Crowd.Least = counts.Position
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fillReport(&out)
	return out
}

// execute receives records until the pool is stopped. If one subscriber fails, all of them stop.
func (c *subscriberPool) execute(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var groups sync.WaitGroup
	groups.Go(func() {
		select {
		case <-c.stopping:
			cancel(errStopped)
		case <-ctx.Done():
		}
	})
	for i := range c.connections {
		groups.Go(func() { c.runConnection(ctx, i, cancel) })
	}
	groups.Wait()
	err := context.Cause(ctx)
	if errors.Is(err, errStopped) {
		err = nil
	}
	c.finish(err)
}

var errStopped = errors.New("told to stop")

// runConnection runs every c.connections-th subscriber on one client, starting at the given index. It passes their
// errors to the fail callback.
func (c *subscriberPool) runConnection(ctx context.Context, first int, fail func(error)) {
	cl, err := c.dial(ctx)
	if err != nil {
		fail(err)
		return
	}
	defer func() { _ = cl.Close() }()
	namespace, name, _ := strings.Cut(c.stream, "/")
	var readers sync.WaitGroup
	defer readers.Wait()
	for i := first; i < c.poolSize; i += c.connections {
		sub, err := cl.Subscribe(ctx, client.Stream{Namespace: namespace, Name: name}, client.SubscribeConfig{
			Start: client.Latest(), ResumeTimeout: c.timeout,
			OnLagged:  func(_, position uint64) { c.warn("reader %d lagged at %d", i, position) },
			OnLost:    func(err error) { c.warn("reader %d lost its stream: %v", i, err) },
			OnResumed: func(resumed client.Resumed) { c.recordResume(i, resumed) },
		})
		if err != nil {
			fail(fmt.Errorf("reader %d: %w", i, err))
			return
		}
		c.openCount.Add(1)
		readers.Go(func() {
			defer c.openCount.Add(-1)
			if err := c.read(ctx, sub, i); err != nil {
				fail(err)
			}
		})
	}
}

// dial retries until a broker accepts the connection or c.timeout expires.
func (c *subscriberPool) dial(ctx context.Context) (*client.Client, error) {
	c.dialing <- struct{}{}
	defer func() { <-c.dialing }()
	cfg := c.config(c.log)
	if c.idle {
		cfg.Transport, cfg.Device = client.TransportTCP, true
		cfg.DialTimeout, cfg.DialStagger, cfg.RequestTimeout = time.Minute, 10*time.Second, time.Minute
	}
	var cl *client.Client
	err := c.retry(ctx, c.timeout, func(ctx context.Context) (final bool, err error) {
		cl, err = client.Dial(ctx, cfg)
		return false, err
	})
	return cl, err
}

// read receives records until ctx ends. It returns an error if the subscription ends earlier.
func (c *subscriberPool) read(ctx context.Context, sub *client.Subscription, id int) error {
	defer func() { _ = sub.Close() }()
	var last time.Time
	for {
		events, err := sub.NextBatch(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("reader %d: %w", id, err)
		}
		now := time.Now()
		for _, e := range events {
			c.followers[id].Take(e.Payload, e.Gap)
		}
		if !last.IsZero() {
			c.recordPause(id, last, now)
		}
		last = now
	}
}
