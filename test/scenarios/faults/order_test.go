package faults_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// offsetChecker verifies that all publishers and subscribers observe the same record at each offset.
type offsetChecker struct {
	mu sync.Mutex
	at map[uint64]string
}

func newOffsetChecker() *offsetChecker { return &offsetChecker{at: map[uint64]string{}} }

func (w *offsetChecker) saw(offset uint64, source uint32, number uint64) error {
	id := fmt.Sprint(source, "/", number)
	w.mu.Lock()
	defer w.mu.Unlock()
	if before, ok := w.at[offset]; ok && before != id {
		return fmt.Errorf("offset %d is record %s here and was %s elsewhere", offset, id, before)
	}
	w.at[offset] = id
	return nil
}

func (w *offsetChecker) check(e *client.Event, source uint32, number uint64) error {
	return w.saw(e.Offset, source, number)
}

// raise increases v to at least n.
func raise(v *atomic.Uint64, n uint64) {
	for was := v.Load(); was < n; was = v.Load() {
		if v.CompareAndSwap(was, n) {
			return
		}
	}
}

// Subscribers that join at random offsets under four saturating publishers receive every later record once and in
// order. Those ended for lagging are given their exact resume offset.
func TestJoinsUnderLoad(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		readers := scaled(200, 48)
		most := scaled(16_000, 4_000) // caps the records if the subscribers are very slow
		n := startNode(t)
		s := n.create("s", queue(8, 64<<10, "DropNew"))
		seen := newOffsetChecker()
		ctx := bounded(t)
		stop, stopped := context.WithCancel(ctx)
		defer stopped()

		var end atomic.Uint64 // after the last acknowledged record
		publishing, _ := errgroup.WithContext(ctx)
		for source := range uint32(4) {
			p := publisher(t, n.dial(), s)
			publishing.Go(func() error {
				for i := uint64(0); stop.Err() == nil && i < most/4; i += 32 {
					acked, err := tryPublish(ctx, p, source, i, 32, 100)
					if err != nil {
						return err
					}
					for _, a := range acked {
						if err := seen.saw(a.offset, source, a.number); err != nil {
							return err
						}
						raise(&end, a.offset+1)
					}
				}
				return nil
			})
		}
		testkit.Eventually(t, "there is something to read", func() bool { return end.Load() > 100 })

		var subs []*reader
		for i := range readers {
			c := n.dial() // several subscribers share each client
			for range 8 {
				r := newReader(subscribe(t, c, s, client.SubscribeConfig{
					Start: client.At(rng.Uint64N(end.Load() + 1)), NoReconnect: i%2 == 0,
				}))
				r.check = seen.check
				subs = append(subs, r)
			}
			if uint64(len(subs)) >= readers {
				break
			}
		}
		stopped()
		if err := publishing.Wait(); err != nil {
			t.Fatal(err)
		}
		var lagged atomic.Int64
		var reading errgroup.Group
		for _, r := range subs {
			reading.Go(func() error {
				for {
					err := r.until(ctx, end.Load())
					notice, cut := errors.AsType[*client.LaggedError](err)
					if !cut {
						return err
					}
					lagged.Add(1)
					if notice.ResumeFrom != r.next {
						return fmt.Errorf("told to resume at %d, has everything below %d", notice.ResumeFrom, r.next)
					}
					c := n.dial()
					if r.sub, err = c.Subscribe(ctx, s, client.SubscribeConfig{Start: client.At(r.next)}); err != nil {
						return err
					}
				}
			})
		}
		if err := reading.Wait(); err != nil {
			t.Fatal(err)
		}
		t.Logf("%d records, %d readers, %d lag notices", end.Load(), len(subs), lagged.Load())
	})
}

// A subscriber slower than the publisher receives its whole history. Records below live_offset are never dropped,
// regardless of the queue limit.
func TestLongReplayIsNotCutShort(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		history := scaled(5_000, 1_500)
		const size = 256
		n := startNode(t, func(c *broker.Config) { c.Streams.TailBytes = 128 << 10 })
		s := n.create("s", queue(256, 64<<10, "DropNew"))
		p := publisher(t, n.dial(), s)
		publish(t, p, 1, 0, history, size)
		cut := false
		var r *reader
		r = newReader(subscribe(t, n.dial(window(16<<10)), s, client.SubscribeConfig{
			Start:    client.Earliest(),
			OnLagged: func(at, _ uint64) { cut = cut || at < history },
			OnLost:   func(err error) { t.Errorf("lost at %d: %v", r.next, err) },
		}))
		r.check = numbered(0)
		if live := r.sub.LiveOffset(); live != history {
			t.Fatalf("live from %d, want %d", live, history)
		}
		// Publish two records for every eight read, so that the subscriber stays far behind a growing log.
		ctx := bounded(t)
		total := history
		for r.next < history {
			for range 8 {
				if _, err := r.one(ctx); err != nil {
					t.Fatal(err)
				}
			}
			publish(t, p, 1, total, 2, size)
			total += 2
		}
		if cut {
			t.Error("history was cut off")
		}
		if err := r.until(ctx, total); err != nil {
			t.Fatal(err)
		}
	})
}

// Subscriptions from random offsets of a log with many segments never skip an offset.
func TestOffsetsAreConsecutiveAcrossSegments(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		records := scaled(60_000, 20_000)
		segment := int64(256 << 10)
		if testkit.RaceDetector {
			segment = 64 << 10
		}
		n := startNode(t, func(c *broker.Config) { c.Streams.SegmentBytes, c.Streams.TailBytes = segment, 128<<10 })
		s := n.create("s")
		publish(t, publisher(t, n.dial(), s), 1, 0, records, 64)
		c := n.dial()
		ctx := bounded(t)
		for range testkit.Cases(1, 4) {
			var g errgroup.Group
			for range 8 {
				r := newReader(subscribe(t, c, s, client.SubscribeConfig{Start: client.At(rng.Uint64N(records))}))
				r.check = numbered(0)
				g.Go(func() error { return errors.Join(r.until(ctx, records), r.sub.Close()) })
			}
			if err := g.Wait(); err != nil {
				t.Fatal(err)
			}
		}
		if bytes := n.shard("s").LogBytes; bytes < 15*segment {
			t.Errorf("the log has %d bytes, too few segments of %d for this test", bytes, segment)
		}
	})
}

// A record of a connection that the publisher has abandoned must not be stored after those of the next connection.
func TestDelayedPublishDoesNotFollowNewerOnes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const delay = 3 * time.Second
		n := startNode(t)
		s := n.create("s")
		p := publisher(t, n.dial(func(c *client.Config) { c.IdleTimeout, c.KeepAlive = time.Second, 200*time.Millisecond }), s)
		publish(t, p, 1, 0, 1, 100)
		n.net.Delay(simcluster.ClientHost, nodeName, delay, 0)
		n.net.CutOneWay(nodeName, simcluster.ClientHost)
		if _, err := tryPublish(bounded(t), p, 1, 1, 1, 100); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatalf("the delayed publish returned %v, want an unknown outcome", err)
		}
		time.Sleep(100 * time.Millisecond) // the connection's closing packet is delayed too
		n.net.HealAll()
		last := publish(t, p, 1, 2, 1, 100)[0]
		time.Sleep(delay)
		if end := n.shard("s").NextOffset; end != last.offset+1 {
			t.Errorf("the shard ends at %d, but the newest record is at %d", end, last.offset)
		}
		if got := sum(n.metrics(), "felix_publish_requests_total", "invalid_request"); got != 1 {
			t.Errorf("the broker rejected %v publishes, want only the delayed one", got)
		}
	})
}
