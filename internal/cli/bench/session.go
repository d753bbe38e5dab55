package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
)

// session contains one run's connections, publishers and subscriptions. It is not safe for concurrent use.
type session struct {
	p       *params
	target  target
	streams []client.Stream
	pattern *pattern
	// clock timestamps records and collects their latencies.
	clock *recorder
	// One in sampleEvery records is timestamped. Zero means none.
	sampleEvery uint64
	progress    *progress
	// progressCount returns the counter shown in the progress line.
	progressCount func() int64

	subscribeConfig client.SubscribeConfig

	clients     []*client.Client
	subscribers []*subscriber
	// windows has one element per stream, and publishers has p.Publishers per stream. Both are in stream order.
	windows    []*window
	publishers []*publisher
	running    *errgroup.Group
	stop       context.CancelFunc
}

func newSession(ctx context.Context, p *params, t target, prog *progress) (*session, error) {
	streams, err := t.streams(ctx, p)
	if err != nil {
		return nil, err
	}
	s := &session{
		p: p, target: t, streams: streams,
		pattern: p.newPattern(), clock: newRecorder(time.Now(), 0), progress: prog,
		subscribeConfig: client.SubscribeConfig{NoReconnect: true},
	}
	s.progressCount = s.delivered
	return s, nil
}

func (s *session) dial(ctx context.Context) (*client.Client, error) {
	cs, err := s.dialMany(ctx, 1)
	if err != nil {
		return nil, err
	}
	return cs[0], nil
}

// parallelDials is the number of connections that are opened or closed at a time.
const parallelDials = 16

// dialMany opens n connections, at least one.
func (s *session) dialMany(ctx context.Context, n int) ([]*client.Client, error) {
	cfg := s.target.client()
	cfg.Transport = s.p.Transport
	cs := make([]*client.Client, max(n, 1))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelDials)
	for i := range cs {
		g.Go(func() (err error) {
			cs[i], err = client.Dial(ctx, cfg)
			if s.p.Scenario == scenarioReconnect { // overloads the broker on purpose
				for deadline := time.Now().Add(reconnectTimeout); isConnectError(err) && time.Now().Before(deadline) && sleep.For(ctx, time.Second) == nil; {
					cs[i], err = client.Dial(ctx, cfg)
				}
			}
			return err
		})
	}
	err := g.Wait()
	s.clients = append(s.clients, slices.DeleteFunc(cs, func(c *client.Client) bool { return c == nil })...)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	return cs, nil
}

func isConnectError(err error) bool { return errors.As(err, new(*client.ConnectError)) }

// subscribe opens `fanout` subscriptions on each stream, and marks the first `stalled` of them as stalled. For each
// stream it creates a window, which limits how far publishers run ahead of the healthy subscriptions. With wakeups, the
// window is --inflight records, and subscribers wake a blocked publisher after each batch.
func (s *session) subscribe(ctx context.Context, fanout, stalled int, wakeups bool) error {
	clients, err := s.dialMany(ctx, s.p.Conns)
	if err != nil {
		return err
	}
	s.subscribers = make([]*subscriber, fanout*len(s.streams))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(32) // additional concurrent subscribe requests would only wait in a queue
	for i := range s.subscribers {
		at := i / fanout
		r := &subscriber{
			tally:   newTally(s.pattern, uint16(at*s.p.Publishers), s.p.Publishers),
			stalled: i%fanout < stalled,
		}
		r.tally.latency, r.tally.shard = s.clock, i
		s.subscribers[i] = r
		c := clients[i%len(clients)]
		g.Go(func() error {
			sub, err := c.Subscribe(gctx, s.streams[at], s.subscribeConfig)
			if err != nil {
				return fmt.Errorf("bench: subscription %d of %d: %w", i+1, len(s.subscribers), err)
			}
			r.sub = sub
			r.tally.start, r.tally.startKnown = sub.StartOffset(), sub.HasOffsets()
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for at := range s.streams {
		var healthy []*tally
		for _, r := range s.subscribers[at*fanout : (at+1)*fanout] {
			if !r.stalled {
				healthy = append(healthy, r.tally)
			}
		}
		w := newWindow(s.p.windowRecords(), healthy, wakeups)
		if wakeups {
			w.size = int64(s.p.Inflight)
		}
		s.windows = append(s.windows, w)
		for _, r := range s.subscribers[at*fanout : (at+1)*fanout] {
			r.window = w
		}
	}
	return nil
}

// startSubscribers starts a goroutine for each healthy subscriber, or each stalled one if stalled is set.
func (s *session) startSubscribers(ctx context.Context, stalled bool) {
	if s.running == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		s.stop = cancel
		s.running = &errgroup.Group{}
	}
	for _, r := range s.subscribers {
		if r.stalled == stalled && !r.started {
			r.started = true
			s.running.Go(func() error { return r.run(ctx) })
		}
	}
}

// openPublishers opens the publishers of all streams, distributed over conns clients.
func (s *session) openPublishers(ctx context.Context, conns int) error {
	clients, err := s.dialMany(ctx, conns)
	if err != nil {
		return err
	}
	shared := map[*client.Client]map[client.Stream]*client.Publisher{}
	for at, stream := range s.streams {
		for i := range s.p.Publishers {
			n := at*s.p.Publishers + i
			c := clients[n%len(clients)]
			if shared[c] == nil {
				shared[c] = map[client.Stream]*client.Publisher{}
			}
			pub := shared[c][stream]
			if pub == nil {
				pub, err = c.NewPublisher(stream, client.PublisherConfig{MaxBatchRecords: s.p.Batch, Unacked: !s.p.Acked})
				if err != nil {
					return fmt.Errorf("bench: %w", err)
				}
				shared[c][stream] = pub
			}
			p := &publisher{
				id: uint16(n), pub: pub, pattern: s.pattern, clock: s.clock, sampleEvery: s.sampleEvery,
				buf: make([]byte, s.p.Size), perStream: s.p.Publishers, keys: uint64(s.p.Keys),
			}
			if len(s.windows) > 0 {
				p.window = s.windows[at]
			}
			s.publishers = append(s.publishers, p)
		}
	}
	return nil
}

func (s *session) eachPublisher(ctx context.Context, f func(context.Context, *publisher) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range s.publishers {
		g.Go(func() error { return f(ctx, p) })
	}
	return g.Wait()
}

// drain waits until every healthy subscriber has received all published records.
func (s *session) drain(ctx context.Context) error {
	for _, w := range s.windows {
		if err := w.drain(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) delivered() int64 {
	var n int64
	for _, r := range s.subscribers {
		if !r.stalled {
			n += r.tally.delivered.Load()
		}
	}
	return n
}

// published returns the number of published records. It must not be called while publishers are running.
func (s *session) published() int64 {
	var n int64
	for _, p := range s.publishers {
		n += int64(p.seq)
	}
	return n
}

// close closes the subscriptions and clients and waits for the subscribers. The totals may be read afterwards.
func (s *session) close() error {
	for _, r := range s.subscribers {
		if r.sub != nil {
			_ = r.sub.Close()
		}
	}
	var err error
	if s.running != nil {
		s.stop()
		err = s.running.Wait()
		s.running = nil
	}
	var closing errgroup.Group
	closing.SetLimit(parallelDials)
	for _, c := range s.clients {
		closing.Go(func() error {
			if err := c.Close(); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		})
	}
	s.clients = nil
	return errors.Join(err, closing.Wait())
}

// checkNoDrops returns an error if healthy subscribers lost records, even if the loss was reported.
func (s *session) checkNoDrops(healthy totals) error {
	err := healthy.dropError()
	if err == nil {
		return nil
	}
	for _, r := range s.subscribers {
		if !r.stalled && r.tally.lostErr != nil {
			return fmt.Errorf("%w: %d subscriptions were lost, first error: %w", err, healthy.Lost, r.tally.lostErr)
		}
	}
	return err
}

// totals returns the delivery totals of the healthy and of the stalled subscribers.
func (s *session) totals() (healthy, stalled totals) {
	for i, r := range s.subscribers {
		at := i / (len(s.subscribers) / len(s.streams))
		counts := make([]uint64, s.p.Publishers)
		for k := range counts {
			counts[k] = s.publishers[at*s.p.Publishers+k].seq
		}
		a := r.tally.computeTotals(counts)
		if r.stalled {
			stalled.add(a)
		} else {
			healthy.add(a)
		}
	}
	return healthy, stalled
}
