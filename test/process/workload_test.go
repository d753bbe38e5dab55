//go:build chaos

package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
)

// workload runs publishers and subscribers through any faults in a cluster, and records their history.
type workload struct {
	t   *testing.T
	c   *cluster
	rec *history.Recorder

	ctx        context.Context // canceled on a violation or at the end of the test
	fail       context.CancelCauseFunc
	quit       chan struct{} // closed to stop the publishers
	publishing sync.WaitGroup
	reading    sync.WaitGroup

	mu sync.Mutex
	// mu guards the following fields.
	shards  map[history.Shard]bool
	acks    []*ackCounter
	readers []*history.Reading
	trims   map[string]bool // streams whose retention may remove unread records
	// gaveUp counts the failed publishes of idempotent publishers.
	gaveUp int
}

// ackCounter counts one publisher's acknowledgements.
type ackCounter struct {
	over sync.WaitGroup // waits for the publisher
	mu   sync.Mutex
	n    int
}

func (c *ackCounter) add() { c.mu.Lock(); c.n++; c.mu.Unlock() }

func (c *ackCounter) get() int { c.mu.Lock(); defer c.mu.Unlock(); return c.n }

func newWorkload(c *cluster) *workload {
	w := &workload{t: c.t, c: c, rec: history.NewRecorder(), quit: make(chan struct{}), shards: map[history.Shard]bool{}, trims: map[string]bool{}}
	w.ctx, w.fail = context.WithCancelCause(c.t.Context())
	return w
}

// defaultPause limits the CPU time of a simulation, which is proportional to the number of requests.
const defaultPause = 50 * time.Millisecond

// flow configures one publisher.
type flow struct {
	stream string
	shards uint32 // defaults to 1
	via    member
	how    client.PublisherConfig
	burst  int           // records per burst; all are acknowledged before the next burst
	pause  time.Duration // between bursts; defaults to defaultPause
	size   int           // maximum record size; defaults to 600
	until  chan struct{} // if not nil, closing it stops this publisher early
}

// publish starts a publisher.
func (w *workload) publish(f flow, rng *rand.Rand) {
	w.t.Helper()
	shards := max(f.shards, 1)
	pub, err := w.c.dial(f.via).NewPublisher(streamOf(f.stream), f.how)
	if err != nil {
		w.t.Fatal(err)
	}
	sources := make([]uint32, shards)
	for i := range sources {
		at := history.Shard{Stream: f.stream, Number: uint32(i)}
		// Without idempotence, an abandoned publish may still be stored after later ones.
		sources[i] = w.rec.Source(history.Source{Shard: at, Repeats: f.how.AtLeastOnce, Unordered: !f.how.Idempotent})
		w.mu.Lock()
		w.shards[at] = true
		w.mu.Unlock()
	}
	acks := &ackCounter{}
	w.mu.Lock()
	w.acks = append(w.acks, acks)
	w.mu.Unlock()
	acks.over.Add(1)
	rng = rand.New(rand.NewPCG(rng.Uint64(), 0)) // a generator is not safe for concurrent use
	w.publishing.Go(func() {
		defer acks.over.Done()
		numbers := make([]uint64, shards)
		for w.c.pause(w.ctx, cmp.Or(f.pause, defaultPause)) {
			select {
			case <-w.quit:
				return
			case <-f.until:
				return
			default:
			}
			var under []inflight
			for range f.burst {
				m := client.Message{}
				shard := uint32(0)
				if shards > 1 {
					m.Keyed, m.Key = true, fmt.Append(nil, rng.IntN(1000))
					shard = wire.ShardOf(m.Key, true, shards, wire.RoutingModulo)
				}
				numbers[shard]++
				id := history.ID{Source: sources[shard], Number: numbers[shard]}
				m.Payload = id.Payload(history.Head + rng.IntN(max(f.size, 600)))
				u := inflight{note: w.rec.Publish(id)}
				if u.pending, err = pub.Publish(w.ctx, m); err != nil {
					w.recordOutcome(u, client.Receipt{}, err, &f, acks)
					continue
				}
				under = append(under, u)
			}
			for _, u := range under {
				r, err := u.pending.Wait(w.ctx)
				w.recordOutcome(u, r, err, &f, acks)
			}
		}
	})
}

// recordOutcome records the result of a publish.
func (w *workload) recordOutcome(u inflight, r client.Receipt, err error, f *flow, acks *ackCounter) {
	switch {
	case w.ctx.Err() != nil:
	case err == nil:
		u.note.Acked(r.Offset)
		acks.add()
	case errors.Is(err, client.ErrOutcomeUnknown):
		u.note.Unknown()
	case errors.Is(err, client.ErrRetryable):
		u.note.Refused()
	default:
		w.fail(fmt.Errorf("%s: a publish failed for good: %w", f.stream, err))
	}
	if err != nil && w.ctx.Err() == nil && f.how.Idempotent {
		w.mu.Lock()
		w.gaveUp++
		w.mu.Unlock()
		w.t.Logf("%s: an idempotent publisher has given up: %v", f.stream, err)
	}
}

// follow subscribes to a shard from its start until the test ends.
func (w *workload) follow(stream string, shard uint32, via member) *history.Reading {
	w.t.Helper()
	return w.read(w.ctx, history.Reader{Name: fmt.Sprintf("through %s", via.node()), Shard: history.Shard{Stream: stream, Number: shard}, Via: via.node()},
		w.c.dial(via), client.Earliest())
}

// latest subscribes at the latest offset until stop is called.
func (w *workload) latest(stream string, shard uint32, via member) (reading *history.Reading, stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	reading = w.read(ctx, history.Reader{Name: fmt.Sprintf("latest through %s", via.node()), Shard: history.Shard{Stream: stream, Number: shard}, Via: via.node(), Latest: true},
		w.c.dial(via), client.Latest())
	return reading, cancel
}

// read subscribes and records the deliveries until ctx ends.
func (w *workload) read(ctx context.Context, r history.Reader, cl *client.Client, from client.Start) *history.Reading {
	w.t.Helper()
	w.mu.Lock()
	r.Lossy = w.trims[r.Shard.Stream]
	w.shards[r.Shard] = true
	w.mu.Unlock()
	r.Call = w.rec.Now()
	sub, err := w.c.attach(ctx, cl, r.Shard.Stream, client.SubscribeConfig{
		Start: from, Shard: r.Shard.Number, ResumeTimeout: waitTimeout, SkipLost: r.Lossy,
	})
	if err != nil {
		w.t.Fatalf("subscribe to %s through %s: %v", r.Shard, r.Via, err)
	}
	r.Return, r.Start = w.rec.Now(), sub.StartOffset()
	reading := w.rec.Reader(r)
	w.mu.Lock()
	w.readers = append(w.readers, reading)
	w.mu.Unlock()
	w.reading.Go(func() {
		defer func() { _ = sub.Close() }()
		defer reading.Stop()
		for {
			events, err := sub.NextBatch(ctx)
			if err != nil {
				if ctx.Err() == nil {
					w.fail(fmt.Errorf("%s, reader %s at %d: %w", r.Shard, r.Name, reading.Next(), err))
				}
				return
			}
			for i := range events {
				if err := deliver(reading, &events[i]); err != nil {
					w.fail(fmt.Errorf("%s, reader %s: %w", r.Shard, r.Name, err))
					return
				}
			}
		}
	})
	return reading
}

func deliver(reading *history.Reading, e *client.Event) error {
	id, err := history.Parse(e.Payload)
	if err != nil {
		return fmt.Errorf("offset %d: %w", e.Offset, err)
	}
	reading.Deliver(e.Offset, id, e.Skipped, e.Gap)
	return nil
}

// check fails the test if the workload has already failed.
func (w *workload) check() {
	w.t.Helper()
	if w.ctx.Err() != nil {
		w.t.Fatal(context.Cause(w.ctx))
	}
}
