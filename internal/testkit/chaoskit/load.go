//go:build chaos

package chaoskit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// Load paces a workload through the faults of a cluster. Only the test's goroutine may call its exported methods.
type Load struct {
	t       *testing.T
	Cluster *Cluster
	rec     *workload.Workload

	ctx        context.Context // canceled on a violation or at the end of the test
	fail       context.CancelCauseFunc
	publishing sync.WaitGroup
	reading    sync.WaitGroup

	publishers []*publisher
	readers    []*history.Reading
	shards     map[string]uint32 // the number of shards in use, by stream
	// Trims has the streams whose retention may remove unread records.
	Trims map[string]bool
}

// publisher is a running flow.
type publisher struct {
	acks atomic.Int64
	quit atomic.Bool
}

// NewLoad returns a load without clients.
func NewLoad(c *Cluster) *Load {
	w := &Load{t: c.T, Cluster: c, rec: workload.New(c.T), shards: map[string]uint32{}, Trims: map[string]bool{}}
	w.ctx, w.fail = context.WithCancelCause(c.T.Context())
	return w
}

// DefaultPause limits the CPU time of a simulation, which is proportional to the number of requests.
const DefaultPause = 50 * time.Millisecond

// Flow configures one publisher.
type Flow struct {
	Stream string
	Shards uint32 // defaults to 1
	Via    Member
	Client client.PublisherConfig
	Burst  int           // records per burst; all are acknowledged before the next burst
	Pause  time.Duration // between bursts; defaults to DefaultPause
	Size   int           // maximum record size; defaults to 600
}

// Publish starts a publisher. stop ends it early, and waits for its publishes in flight.
func (w *Load) Publish(f Flow, rng *rand.Rand) (stop func()) {
	w.t.Helper()
	p, done := new(publisher), make(chan struct{})
	bursts, err := w.rec.NewPublisher(w.Cluster.Dial(f.Via), workload.PublisherConfig{
		Stream: f.Stream, Shards: f.Shards, Client: f.Client, MaxBytes: history.Head + max(f.Size, 600),
		Unordered: !f.Client.Idempotent && f.Burst > 1, // an abandoned batch may be stored after the burst's later batches
		Acked:     func(history.ID) { p.acks.Add(1) },
	})
	testkit.Must(w.t, err)
	w.shards[f.Stream] = max(w.shards[f.Stream], f.Shards, 1)
	w.publishers = append(w.publishers, p)
	rng = rand.New(rand.NewPCG(rng.Uint64(), 0)) // a generator is not safe for concurrent use
	w.publishing.Go(func() {
		defer close(done)
		for w.Cluster.Pause(w.ctx, cmp.Or(f.Pause, DefaultPause)) && !p.quit.Load() {
			for _, err := range bursts.Burst(w.ctx, f.Burst, rng) {
				if f.Client.Idempotent { // every fault ends before its timeout
					w.fail(fmt.Errorf("idempotent publish to %s: got %w, want success", f.Stream, err))
				}
				w.requireTransient(f.Stream, err)
			}
		}
	})
	return func() {
		p.quit.Store(true)
		<-done
	}
}

// requireTransient fails the load if the result of a publish is a permanent error.
func (w *Load) requireTransient(stream string, err error) {
	if err != nil && !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrRetryable) {
		w.fail(fmt.Errorf("publish to %s: got %w, want a retryable error or an unknown outcome", stream, err))
	}
}

// AckCount returns the number of acknowledged records.
func (w *Load) AckCount() int64 { return w.rec.AckCount() }

// Until waits for a condition that depends on the load. It fails the test as soon as the load fails.
func (w *Load) Until(what string, ok func() bool) {
	w.t.Helper()
	w.Cluster.Until(what, func() bool { return ok() || w.ctx.Err() != nil })
	w.check()
}

// Follow subscribes to a shard from its start until the test ends.
func (w *Load) Follow(stream string, shard uint32, via Member) *history.Reading {
	w.t.Helper()
	return w.read(w.ctx, history.Reader{Name: fmt.Sprintf("through %s", via.NodeID()), Shard: history.Shard{Stream: stream, Number: shard}, Via: via.NodeID()},
		w.Cluster.Dial(via), client.Earliest())
}

// Latest subscribes at the latest offset until stop is called.
func (w *Load) Latest(stream string, shard uint32, via Member) (reading *history.Reading, stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	reading = w.read(ctx, history.Reader{Name: fmt.Sprintf("latest through %s", via.NodeID()), Shard: history.Shard{Stream: stream, Number: shard}, Via: via.NodeID(), Latest: true},
		w.Cluster.Dial(via), client.Latest())
	return reading, cancel
}

// read subscribes and records the deliveries until ctx ends.
func (w *Load) read(ctx context.Context, r history.Reader, cl *client.Client, from client.Start) *history.Reading {
	w.t.Helper()
	r.Lossy = w.Trims[r.Shard.Stream]
	w.shards[r.Shard.Stream] = max(w.shards[r.Shard.Stream], r.Shard.Number+1)
	r.Call = w.rec.Now()
	sub, err := w.Cluster.Attach(ctx, cl, r.Shard.Stream, client.SubscribeConfig{
		Start: from, Shard: r.Shard.Number, ResumeTimeout: WaitTimeout, SkipLost: r.Lossy,
	})
	if err != nil {
		w.t.Fatalf("subscribe to %s through %s: %v", r.Shard, r.Via, err)
	}
	r.Return, r.Start = w.rec.Now(), sub.StartOffset()
	reading := w.rec.Reader(r)
	w.readers = append(w.readers, reading)
	w.reading.Go(func() {
		defer func() { _ = sub.Close() }()
		defer reading.Stop()
		if err := w.rec.Receive(ctx, sub, reading); ctx.Err() == nil {
			w.fail(fmt.Errorf("%s, subscriber %s at %d: %w", r.Shard, r.Name, reading.Next(), err))
		}
	})
	return reading
}

// check fails the test if the workload has already failed.
func (w *Load) check() {
	w.t.Helper()
	if w.ctx.Err() != nil {
		w.t.Fatal(context.Cause(w.ctx))
	}
}

// Logf logs with a timestamp.
func (w *Load) Logf(format string, args ...any) {
	w.t.Helper()
	w.t.Logf("%s %s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// AwaitProgress waits until every publisher has received a new acknowledgement.
func (w *Load) AwaitProgress() {
	w.t.Helper()
	seen := make([]int64, len(w.publishers))
	for i, p := range w.publishers {
		seen[i] = p.acks.Load()
	}
	var last any
	w.Cluster.poll("every publisher is acknowledged again", 5*time.Millisecond, func() bool {
		for i, p := range w.publishers {
			if p.acks.Load() == seen[i] && !p.quit.Load() {
				last = fmt.Sprintf("publisher %d has %d acknowledgements", i, seen[i])
				return w.ctx.Err() != nil
			}
		}
		return true
	}, &last)
	w.check()
}

// RunFor lets the workload run for a random duration.
func (w *Load) RunFor(rng *rand.Rand, least, most time.Duration) {
	w.t.Helper()
	timer := time.NewTimer(least + time.Duration(rng.Int64N(int64(most-least)+1)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.ctx.Done():
	}
	w.check()
}
