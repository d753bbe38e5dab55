package faults_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// When large datagrams are dropped, both directions continue with smaller ones, and an idle connection remains usable.
func TestPathMTUShrinks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := newNode(t)
		n.net.EnableMTUDiscovery()
		n.Start()
		s := n.create("s")
		// The subscriber, the publisher and an idle client each have their own path.
		var lost atomic.Int32
		r := newReader(subscribe(t, n.dial(overQUIC), s, client.SubscribeConfig{OnLost: func(err error) {
			lost.Add(1)
			t.Logf("the reader's connection: %v", err)
		}}))
		r.check = numbered(0)
		idle := newReader(subscribe(t, n.dial(overQUIC), s, client.SubscribeConfig{OnLost: func(err error) {
			t.Logf("the idle reader's connection: %v", err)
		}}))
		idle.check = numbered(0)
		p := publisher(t, n.dial(overQUIC), s, func(c *client.PublisherConfig) { c.Idempotent = true })
		ctx := bounded(t)
		// Enough traffic for path MTU discovery to complete.
		const before, after, size = 3_000, 300, 4 << 10
		publish(t, p, 1, 0, before, size)
		if err := r.until(ctx, before); err != nil {
			t.Fatal(err)
		}
		if err := idle.until(ctx, before); err != nil {
			t.Fatal(err)
		}
		n.net.LimitDatagrams(simcluster.ClientHost, n.Name, 1300)
		publish(t, p, 1, before, after, size)
		if err := r.until(ctx, before+after); err != nil {
			t.Fatal(err)
		}
		if err := idle.until(ctx, before+after); err != nil {
			t.Fatal(err)
		}
		if n.net.Oversized() == 0 {
			t.Error("no datagram was too large: the test shows nothing")
		}
		t.Logf("%d datagrams lost, the reader resumed %d times", n.net.Oversized(), lost.Load())
	})
}

// When datagrams pass in only one direction, publishers and subscribers get an error within the idle timeout.
func TestOneWayPartition(t *testing.T) {
	t.Parallel()
	for _, way := range []struct{ name, from, to string }{
		{"towards the broker", simcluster.ClientHost, nodeName},
		{"towards the client", nodeName, simcluster.ClientHost},
	} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := startNode(t)
				s := n.create("s")
				c := n.dial(longPublishTimeout)
				p := publisher(t, c, s)
				sub := subscribe(t, c, s, client.SubscribeConfig{NoReconnect: true})
				ctx := bounded(t)
				n.net.CutOneWay(way.from, way.to)
				begin := time.Now()
				pending, err := p.Publish(ctx, client.Message{Payload: record(9, 0, 100)})
				if err != nil {
					t.Fatal(err)
				}
				_, err = pending.Wait(ctx)
				if !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrRetryable) {
					t.Errorf("the publisher was told %v", err)
				}
				t.Logf("the publisher was told after %s", time.Since(begin))
				for err = error(nil); err == nil; {
					_, err = sub.Next(ctx) // events that arrived before the cut are valid
				}
				if _, ok := errors.AsType[*client.LostError](err); !ok {
					t.Errorf("the reader was told %v", err)
				}
				took := time.Since(begin)
				t.Logf("the reader was told after %s", took)
				testkit.TimeLimit(t, "detecting the cut", took, 10*time.Second)
				n.net.HealAll()
				testkit.Eventually(t, "the publisher finds its way back", func() bool {
					_, err := tryPublish(ctx, p, 9, 1, 1, 100)
					return err == nil
				})
			})
		})
	}
}

// longPublishTimeout ensures that only the loss of the connection can fail a publish.
func longPublishTimeout(c *client.Config) { c.PublishTimeout = time.Hour }

// A publish that is in flight when the broker is killed returns within 10 s.
func TestKillWithAPublishInFlight(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := startNode(t)
		s := b.create("s")
		p := publisher(t, b.dial(longPublishTimeout), s)
		publish(t, p, 1, 0, 10, 100)
		ctx := bounded(t)
		b.Kill()
		begin := time.Now()
		pending, err := p.Publish(ctx, client.Message{Payload: record(1, 10, 100)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pending.Wait(ctx); !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrRetryable) {
			t.Errorf("the publisher was told %v", err)
		}
		testkit.TimeLimit(t, "failing the publish", time.Since(begin), 10*time.Second)
	})
}

// A subscription survives SIGKILL of the broker and resumes at the next offset. Every acknowledged record survives too.
func TestKillAndRestartKeepsASubscription(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startProcess(t, nil, withFixedAddrs(t))
	s := b.create("s")
	var resumed atomic.Int32
	r := newReader(subscribe(t, b.dial(defaultIdleTimeout), s, client.SubscribeConfig{
		Start: client.Earliest(), OnResumed: func(client.Resumed) { resumed.Add(1) },
	}))
	seen := newOffsetChecker()
	r.check = seen.check
	ctx := bounded(t)
	for round := range uint64(3) {
		p := publisher(t, b.dial(), s)
		for _, a := range publish(t, p, uint32(round), 0, 1_000, 100) {
			if err := seen.saw(a.offset, uint32(round), a.number); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.until(ctx, 500*(2*round+1)); err != nil { // leave some records unread
			t.Fatal(err)
		}
		b.kill()
		b.start()
	}
	if err := r.until(ctx, 3_000); err != nil {
		t.Fatal(err)
	}
	publish(t, publisher(t, b.dial(), s), 9, 0, 1, 100)
	if err := r.until(ctx, 3_001); err != nil {
		t.Fatal(err)
	}
	if resumed.Load() == 0 {
		t.Error("the subscription never resumed: the test shows nothing")
	}
}

// All records are delivered with segmentation offload disabled.
func TestWithoutOffload(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startProcess(t, []string{"QUIC_GO_DISABLE_GSO=true", "QUIC_GO_DISABLE_ECN=true"})
	if on := sum(b.metrics(), "felix_udp_gso_enabled"); on != 0 {
		t.Error("the broker says that it uses the offload")
	}
	s := b.create("s")
	r := newReader(subscribe(t, b.dial(), s, client.SubscribeConfig{}))
	r.check = numbered(0)
	records := scaled(4_000, 500)
	publish(t, publisher(t, b.dial(), s), 1, 0, records, 4<<10)
	if err := r.until(bounded(t), records); err != nil {
		t.Fatal(err)
	}
}

// A slow subscriber receives all its queued records and then the lag notice, which is never replaced by a stream reset.
func TestLagNoticeIsAlwaysReadable(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := startNode(t)
		c := n.dial(window(16 << 10))
		ctx := bounded(t)
		for i := range scaled(30, 10) {
			s := n.create(fmt.Sprint("s", i), queue(8, 64<<10, "DropNew"), memory)
			r := newReader(subscribe(t, c, s, client.SubscribeConfig{NoReconnect: true}))
			r.check = numbered(0)
			p := publisher(t, n.dial(), s, single)
			for at := range 40 + i { // one at a time, so that each is a queue entry
				publish(t, p, 1, at, 1, 4<<10)
			}
			err := r.toEnd(ctx)
			notice, ok := errors.AsType[*client.LaggedError](err)
			if !ok || notice.ResumeFrom != r.next {
				t.Fatalf("run %d: a reader with everything below %d was told %v", i, r.next, err)
			}
		}
	})
}

// Records many times larger than the client's receive window are delivered in their own frames, as are their
// neighbours.
func TestRecordLargerThanTheWindow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := startNode(t)
		s := n.create("s")
		p := publisher(t, n.dial(), s)
		sizes := []int{100, 128 << 10, 100, 1 << 20, 64 << 10, int(scaled(6<<20, 2<<20)), 100}
		for i, size := range sizes {
			publish(t, p, 1, uint64(i), 1, size)
		}
		ctx := bounded(t)
		for from := range sizes {
			r := newReader(subscribe(t, n.dial(window(16<<10)), s, client.SubscribeConfig{Start: client.At(uint64(from))}))
			r.check = func(e *client.Event, source uint32, number uint64) error {
				if want := sizes[e.Offset]; len(e.Payload) != want {
					return fmt.Errorf("record %d has %d bytes, want %d", e.Offset, len(e.Payload), want)
				}
				return numbered(0)(e, source, number)
			}
			if err := r.until(ctx, uint64(len(sizes))); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A history many times larger than the stream and connection windows reaches a client that first waits for the
// subscribe response.
func TestReplayLargerThanEveryWindow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := startNode(t, func(c *broker.Config) { c.Streams.TailBytes = 1 << 20 })
		s := n.create("s")
		records := scaled(1_024, 256)
		publish(t, publisher(t, n.dial(), s), 1, 0, records, 16<<10) // 16 MiB
		c := n.dial(window(32<<10), func(c *client.Config) { c.MaxSubscriptionsPerConn = 3 })
		var readers []*reader
		for range 3 { // open all subscriptions before reading any
			r := newReader(subscribe(t, c, s, client.SubscribeConfig{Start: client.Earliest()}))
			r.check = numbered(0)
			readers = append(readers, r)
		}
		ctx := bounded(t)
		for _, r := range readers {
			if err := r.until(ctx, records); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// While one subscription replays a large backlog, 20 live subscriptions on the same connection receive their events
// promptly. The delay is measured in backlog records delivered meanwhile.
func TestBacklogDoesNotStarveLiveSubscriptions(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const live, size = 20, 32 << 10
	records := scaled(1_024, 256)
	rounds := scaled(50, 10)
	// The simulated network has unlimited throughput, so nothing would compete there.
	n := startProcess(t, nil, func(c *broker.Config) { c.Streams.TailBytes = 1 << 20 })
	backlog := n.create("backlog")
	publish(t, publisher(t, n.dial(), backlog), 1, 0, records, size)
	c := n.dial()
	pub := n.dial()
	var readers []*reader
	var publishers []*client.Publisher
	for i := range live {
		s := n.create(fmt.Sprint("live", i), memory)
		readers = append(readers, newReader(subscribe(t, c, s, client.SubscribeConfig{})))
		publishers = append(publishers, publisher(t, pub, s))
	}
	ctx := bounded(t)
	var past atomic.Uint64 // backlog records delivered
	enough := make(chan struct{})
	var replay errgroup.Group
	replay.Go(func() error {
		for { // repeat the replay, so that there is always a backlog
			sub, err := c.Subscribe(ctx, backlog, client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				return err
			}
			old := newReader(sub)
			old.check = numbered(0)
			for old.next < records {
				select {
				case <-enough:
					return sub.Close()
				default:
				}
				if err := old.until(ctx, old.next+1); err != nil {
					return err
				}
				past.Add(1)
			}
			if err := sub.Close(); err != nil {
				return err
			}
		}
	})
	testkit.Eventually(t, "the replay is under way", func() bool { return past.Load() > 0 })
	var passed []uint64
	var took []time.Duration
	for i := range rounds {
		at, begin := past.Load(), time.Now()
		var publishing errgroup.Group // in sequence, the round trips of the publishes would be most of the delay
		for k, p := range publishers {
			publishing.Go(func() error {
				_, err := tryPublish(ctx, p, uint32(k), i, 1, 100)
				return err
			})
		}
		testkit.Must(t, publishing.Wait())
		for _, r := range readers {
			if err := r.until(ctx, i+1); err != nil {
				t.Fatal(err)
			}
		}
		passed, took = append(passed, past.Load()-at), append(took, time.Since(begin))
	}
	close(enough)
	if err := replay.Wait(); err != nil {
		t.Fatal(err)
	}
	slices.Sort(passed)
	slices.Sort(took)
	median, worst := passed[rounds/2], passed[rounds-1]
	t.Logf("for 20 events on 20 subscriptions: median %d, worst %d backlog records of 32 KiB went past; %s, worst %s",
		median, worst, took[rounds/2], took[rounds-1])
	if median > records/4 {
		t.Errorf("%d backlog records of %d KiB went past before %d small events had arrived", median, size>>10, live)
	}
}
