//go:build chaos

package chaoskit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/workload"
)

var publisherKinds = map[string]client.PublisherConfig{
	"plain":      {MaxBatchRecords: 1},
	"batched":    {Linger: 5 * time.Millisecond},
	"idempotent": {Idempotent: true},
	"unacked":    {Unacked: true},
}

// liveRecord is a published record. Its key is also its payload.
type liveRecord struct {
	kind            string
	number          int // increases in publish order
	burst           int // equal for the records of a publisher that were in flight together
	acked, rejected bool
	delivered       bool
}

// recordPath is one kind of publisher and one shard.
type recordPath struct {
	kind  string
	shard uint32
}

// liveStream runs every kind of keyed publisher and a subscriber of all shards while a test administers the stream.
// It checks for loss, duplicates, wrong shards and silence.
type liveStream struct {
	c                *Cluster
	client           *client.Client
	name, durability string
	undisturbed      bool        // no publish may fail and no subscription may be interrupted
	previous         *liveStream // the deleted stream of the same name, whose clients have stopped; or nil

	ctx                 context.Context // ends at the first violation
	fail                context.CancelCauseFunc
	quit                chan struct{}
	publishing, reading sync.WaitGroup

	mu       sync.Mutex
	counts   []uint32 // every shard count that the stream has had
	records  map[string]*liveRecord
	newest   map[recordPath]int // the highest delivered number
	mayLose  bool               // a Memory shard that moves leaves its records behind, and must report a gap
	lastGap  int                // how many records were published before the last gap
	deleting bool
	ended    int // publishers and subscriptions that learned of the deletion

	lateBursts map[int]bool    // the bursts in which a record followed a newer one
	inherited  map[string]bool // the delivered records of the previous stream's publishers
}

// startLive starts the clients of an existing stream and waits until records arrive.
func (c *Cluster) startLive(name, durability string, undisturbed bool, previous *liveStream, cl *client.Client) *liveStream {
	c.T.Helper()
	var shards client.Shards
	testkit.Retry(c.T, "the shards of "+name, 50*time.Millisecond, func(ctx context.Context) (err error) {
		shards, err = cl.Shards(ctx, workload.Stream(name))
		return err
	})
	s := &liveStream{
		c: c, client: cl, name: name, durability: durability, undisturbed: undisturbed, previous: previous, quit: make(chan struct{}),
		counts: []uint32{shards.Count}, records: map[string]*liveRecord{}, newest: map[recordPath]int{},
		lateBursts: map[int]bool{}, inherited: map[string]bool{},
	}
	s.ctx, s.fail = context.WithCancelCause(c.T.Context())
	c.T.Cleanup(s.stop)
	for shard := range shards.Count {
		sub, err := c.Attach(s.ctx, cl, name, s.subscribeConfig(shard))
		testkit.Must(c.T, err)
		s.reading.Go(func() { s.read(sub) })
	}
	s.reading.Go(func() { s.followShards(cl, shards.Count) })
	for kind, cfg := range publisherKinds {
		p, err := cl.NewPublisher(workload.Stream(name), cfg)
		testkit.Must(c.T, err)
		s.publishing.Go(func() { s.publish(kind, p) })
	}
	s.awaitTraffic()
	return s
}

func (s *liveStream) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *liveStream) subscribeConfig(shard uint32) client.SubscribeConfig {
	return client.SubscribeConfig{
		Shard: shard, Start: client.Earliest(), ResumeTimeout: WaitTimeout, SkipLost: true,
		OnLost: func(err error) {
			if s.undisturbed {
				s.fail(fmt.Errorf("the subscription to shard %d was interrupted: %w", shard, err))
			}
		},
		OnGap: func(from, to uint64) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.lastGap = len(s.records); !s.mayLose {
				s.fail(fmt.Errorf("shard %d lost offsets %d to %d", shard, from, to))
			}
		},
	}
}

func (s *liveStream) followShards(cl *client.Client, known uint32) {
	for sub, err := range cl.FollowShards(s.ctx, workload.Stream(s.name), known, s.subscribeConfig) {
		if err != nil {
			s.locked(func() {
				if !s.deleting {
					s.fail(fmt.Errorf("follow shards: %w", err))
				}
			})
			return
		}
		s.reading.Go(func() { s.read(sub) })
	}
}

func (s *liveStream) publish(kind string, p *client.Publisher) {
	for n := 0; s.c.Pause(s.ctx, s.c.interval(20*time.Millisecond)); n++ {
		select {
		case <-s.quit:
			return
		default:
		}
		if !s.publishBurst(kind, n, p) {
			s.locked(func() { s.ended++ })
			return
		}
	}
}

// publishBurst publishes several records at once, settles all of them, and reports whether the publisher continues.
func (s *liveStream) publishBurst(kind string, n int, p *client.Publisher) bool {
	continues := true
	burst := map[*liveRecord]*client.Pending{}
	for range 6 {
		r, key := s.newRecord(kind, n)
		if pending, err := p.Publish(s.ctx, client.Message{Key: key, Payload: key}); err == nil {
			burst[r] = pending
		} else if !s.settle(r, err) {
			continues = false
			break
		}
	}
	for r, pending := range burst {
		if _, err := pending.Wait(s.ctx); !s.settle(r, err) {
			continues = false
		}
	}
	return continues
}

func (s *liveStream) newRecord(kind string, burst int) (*liveRecord, []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &liveRecord{kind: kind, number: len(s.records) + 1, burst: burst}
	key := fmt.Sprintf("%s-%d-%p", kind, r.number, s) // distinct from the records of a deleted stream
	s.records[key] = r
	return r, []byte(key)
}

// settle stores the outcome of a publish and reports whether the publisher continues.
func (s *liveStream) settle(r *liveRecord, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	unknown := errors.Is(err, client.ErrOutcomeUnknown)
	switch {
	case err == nil:
		r.acked = r.kind != "unacked" || s.undisturbed
	case s.deleting && (r.kind == "unacked" || r.kind == "idempotent"):
	case s.deleting && isNotFound(err):
		r.rejected = !unknown
		return false
	case s.mayLose && errors.As(err, new(*client.RefusedError)):
	case s.undisturbed, r.kind == "idempotent", !unknown && !errors.Is(err, client.ErrRetryable):
		s.fail(fmt.Errorf("%s publisher: %w", r.kind, err))
		return false
	default:
		r.rejected = !unknown && r.kind != "unacked"
	}
	return true
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == wire.CodeNotFound
}

func (s *liveStream) read(sub *client.Subscription) {
	defer func() { _ = sub.Close() }()
	for {
		e, err := sub.Next(s.ctx)
		s.locked(func() {
			if s.deleting && (errors.Is(err, io.EOF) || isNotFound(err)) {
				s.ended++
				return
			}
			if err == nil {
				err = s.deliver(sub.Shard(), e.Payload)
			}
			if err != nil {
				s.fail(fmt.Errorf("subscriber of shard %d: %w", sub.Shard(), err))
			}
		})
		if err != nil {
			return
		}
	}
}

func (s *liveStream) deliver(shard uint32, key []byte) error {
	r := s.records[string(key)]
	switch {
	case r == nil && s.inherited[string(key)]:
		return fmt.Errorf("%s of the deleted stream is duplicated", key)
	case r == nil:
		s.inherited[string(key)] = true
		return s.previous.checkInFlight(key)
	case r.delivered && (!s.mayLose || r.kind != "idempotent"): // producer state is lost with the records
		return fmt.Errorf("%s is duplicated", key)
	case !slices.ContainsFunc(s.counts, func(n uint32) bool { return wire.ShardOf(key, true, n, wire.RoutingModulo) == shard }):
		return fmt.Errorf("%s is in the wrong shard for every count in %v", key, s.counts)
	}
	path := recordPath{r.kind, shard}
	if r.kind == "idempotent" && !s.mayLose && r.number < s.newest[path] && !s.rerouted(r, key, shard) {
		return fmt.Errorf("%s follows record %d", key, s.newest[path])
	}
	r.delivered, s.newest[path] = true, max(r.number, s.newest[path])
	return nil
}

// checkInFlight checks a record that the next stream of the same name delivered. A publish names no incarnation, so that
// stream may store one that was still in flight, but none that was acknowledged or rejected. s may be nil.
func (s *liveStream) checkInFlight(key []byte) error {
	if s == nil || s.records[string(key)] == nil {
		return fmt.Errorf("%s was never published", key)
	}
	r := s.records[string(key)]
	storedTwice := r.delivered && r.kind != "idempotent" // producer state is deleted with the stream
	if r.acked || r.rejected || storedTwice {
		return fmt.Errorf("%s belongs to the deleted stream: %+v", key, *r)
	}
	return nil
}

// rerouted reports whether an addition explains why r follows a newer record: r was in flight to another shard, and its
// key moved to this existing one. Each addition can explain one burst.
func (s *liveStream) rerouted(r *liveRecord, key []byte, shard uint32) bool {
	s.lateBursts[r.burst] = true
	return len(s.lateBursts) < len(s.counts) && slices.ContainsFunc(s.counts[:len(s.counts)-1], func(n uint32) bool {
		return shard < n && wire.ShardOf(key, true, n, wire.RoutingModulo) != shard
	})
}

// await polls check, with the lock held, until it returns nil.
func (s *liveStream) await(check func() error) {
	s.c.T.Helper()
	testkit.Retry(s.c.T, s.name, 10*time.Millisecond, func(context.Context) (err error) {
		if s.ctx.Err() == nil {
			s.locked(func() { err = check() })
		}
		return err
	})
	if err := context.Cause(s.ctx); err != nil {
		s.c.T.Fatalf("%s: %v", s.name, err)
	}
}

// awaitTraffic waits until every shard delivers a new record of every publisher.
func (s *liveStream) awaitTraffic() {
	s.c.T.Helper()
	var published int
	s.locked(func() { published = len(s.records) })
	s.await(func() error {
		for shard := range slices.Max(s.counts) {
			for kind := range publisherKinds {
				if s.newest[recordPath{kind, shard}] <= published {
					return fmt.Errorf("shard %d delivers nothing from the %s publisher", shard, kind)
				}
			}
		}
		return nil
	})
}

// finish stops the clients and checks the outcome of every publish.
func (s *liveStream) finish() {
	s.c.T.Helper()
	s.awaitTraffic()
	close(s.quit)
	s.publishing.Wait()
	s.await(func() error {
		for key, r := range s.records {
			if r.acked && !r.delivered && r.number > s.lastGap || r.rejected && r.delivered {
				return fmt.Errorf("%s: %+v", key, *r)
			}
		}
		return nil
	})
	s.stop()
}

// awaitDeletion waits until the clients have learned that the stream is deleted. An unacknowledged publisher receives no
// response, and an idempotent one retries not_found until its timeout.
func (s *liveStream) awaitDeletion() {
	s.c.T.Helper()
	s.await(func() error {
		if want := int(slices.Max(s.counts)) + len([]string{"plain", "batched"}); s.ended != want {
			return fmt.Errorf("%d of %d clients learned of the deletion", s.ended, want)
		}
		return nil
	})
	s.stop()
}

func (s *liveStream) stop() {
	s.fail(nil)
	s.publishing.Wait()
	s.reading.Wait()
	_ = s.client.Close() // ends the retries
}
