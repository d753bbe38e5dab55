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
	"felix.dev/felix/test/e2e/ledger"
	"felix.dev/felix/test/e2e/report"
)

// crowd runs many subscribers of a stream's first shard over several connections. Another load client, identified by
// --run, publishes the records.
type crowd struct {
	settings
	notes
	log       *slog.Logger
	followers []*ledger.Follower
	open      atomic.Int64
}

func newCrowd(s settings, log *slog.Logger) *crowd {
	c := &crowd{settings: s, log: log, notes: notes{stopping: make(chan struct{})}}
	for range s.crowd {
		c.followers = append(c.followers, ledger.Follow(s.mark, s.publishers))
	}
	return c
}

func (c *crowd) report() report.Report {
	out := report.Report{Run: c.mark, Crowd: &report.Crowd{Subscriptions: int(c.open.Load())}}
	for i, f := range c.followers {
		is := f.Followed()
		out.Received += is.Received
		out.Repeated += is.Repeated
		out.Lost += is.Missing
		out.Gaps += is.Gaps
		out.Crowd.Before = max(out.Crowd.Before, is.Before)
		if out.Crowd.Least = min(out.Crowd.Least, is.Position); i == 0 {
			out.Crowd.Least = is.Position
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fill(&out)
	return out
}

// work receives records until the crowd is stopped. If one subscriber fails, all of them stop.
func (c *crowd) work(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var groups sync.WaitGroup
	groups.Go(func() {
		select {
		case <-c.stopping:
			cancel(errTold)
		case <-ctx.Done():
		}
	})
	for i := range c.connections {
		groups.Go(func() { c.group(ctx, i, cancel) })
	}
	groups.Wait()
	err := context.Cause(ctx)
	if errors.Is(err, errTold) {
		err = nil
	}
	c.end(err)
}

// errStopped is the cancellation cause of a normal stop.
var errTold = errors.New("told to stop")

// runConnection runs one client with every c.connections-th subscriber, starting at first. It passes their errors to
// fail.
func (c *crowd) group(ctx context.Context, which int, fail func(error)) {
	cl, err := c.dial(ctx)
	if err != nil {
		fail(err)
		return
	}
	defer func() { _ = cl.Close() }()
	namespace, name, _ := strings.Cut(c.stream, "/")
	var readers sync.WaitGroup
	defer readers.Wait()
	for i := which; i < c.crowd; i += c.connections {
		sub, err := cl.Subscribe(ctx, client.Stream{Namespace: namespace, Name: name}, client.SubscribeConfig{
			Start: client.Latest(), ResumeTimeout: c.patience,
			OnLagged:  func(_, position uint64) { c.met("reader %d lagged at %d", i, position) },
			OnLost:    func(err error) { c.met("reader %d lost its stream: %v", i, err) },
			OnResumed: func(how client.Resumed) { c.wentOn(i, how) },
		})
		if err != nil {
			fail(fmt.Errorf("reader %d: %w", i, err))
			return
		}
		c.open.Add(1)
		readers.Go(func() {
			defer c.open.Add(-1)
			if err := c.read(ctx, sub, i); err != nil {
				fail(err)
			}
		})
	}
}

// dial retries until a broker accepts the connection.
func (c *crowd) dial(ctx context.Context) (*client.Client, error) {
	var cl *client.Client
	err := c.letIn(ctx, c.patience, func(ctx context.Context) (final bool, err error) {
		cl, err = client.Dial(ctx, c.config(c.log))
		return false, err
	})
	return cl, err
}

// read receives records until ctx ends. It returns an error if the subscription ends earlier.
func (c *crowd) read(ctx context.Context, sub *client.Subscription, who int) error {
	defer func() { _ = sub.Close() }()
	var last time.Time
	for {
		events, err := sub.NextBatch(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("reader %d: %w", who, err)
		}
		now := time.Now()
		for _, e := range events {
			c.followers[who].Take(e.Payload, e.Gap)
		}
		if !last.IsZero() {
			c.waited(who, last, now)
		}
		last = now
	}
}
