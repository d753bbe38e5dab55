package egress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// newDurableFixture returns a fixture whose shard has a log.
func newDurableFixture(t *testing.T, budget *memory.Budget) *fixture {
	t.Helper()
	x := newFixture(t, Config{Memory: budget}, stream.Config{})
	s, err := stream.Open(stream.Config{Memory: budget}, func(h stream.Hooks) (stream.Log, error) {
		l, _, err := seglog.Open(seglog.Config{FS: faultfs.New(1), Dir: "/log", SegmentBytes: 256 << 10, Committed: h.Committed})
		testkit.Must(t, err)
		t.Cleanup(func() { testkit.Must(t, l.Close()) })
		return stream.Segments(l), nil
	})
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, s.Close(context.Background(), stream.EndShutdown)) })
	x.shard = s
	return x
}

func TestStalledReplaysStayWithinTheBudget(t *testing.T) {
	for name, o := range map[string]stream.SubscribeOptions{
		"stored": {Offsets: true},
		"copied": {},
		"shaped": {Offsets: true, Shape: stream.EventShape{Offsets: true}},
	} {
		for _, size := range []int{3000, 200_000} {
			for _, source := range []string{"ring", "log"} {
				t.Run(fmt.Sprintf("%s/%d/%s", name, size, source), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { checkStalledReplays(t, o, size, source == "log") })
				})
			}
		}
	}
}

func checkStalledReplays(t *testing.T, o stream.SubscribeOptions, size int, fromLog bool) {
	const limit, subscribers = 8 << 20, 100
	budget, records := memory.New(limit, nil), min(100, 1<<20/size)
	x := newDurableFixture(t, budget)
	for range records {
		x.publish(t, size)
	}
	if fromLog {
		x.shard.TrimRing(1)
	}
	start := func(from, credit int) *fakeStream {
		x.ids++
		o.ID, o.Start = x.ids, wire.StartAt(uint64(from))
		sub, err := x.shard.Subscribe(o)
		testkit.Must(t, err)
		w := newFakeStream(credit)
		t.Cleanup(w.drop)
		x.Start(x.NewConn(x.ids), sub, w, func(stream.End) {})
		synctest.Wait()
		return w
	}
	want := start(0, 1<<30).received()
	var stalled []*fakeStream
	for i := range subscribers {
		stalled = append(stalled, start(i%records, 100))
		if u := budget.Usage(); u.Total() > limit {
			t.Fatalf("%d stalled subscribers use %v bytes by purpose, want at most %d in total", i+1, u, limit)
		}
	}
	healthy := start(0, 1<<30)
	time.Sleep(900 * time.Millisecond)
	if got := healthy.received(); !bytes.Equal(got, want) {
		t.Errorf("the healthy subscriber received %d bytes, want the same %d as without stalled ones", len(got), len(want))
	}
	for i, w := range stalled {
		if i%20 != 0 {
			w.drop()
		}
		w.grant(1 << 30)
	}
	time.Sleep(time.Second)
	for i, w := range stalled {
		if got := w.received(); i%20 == 0 && (len(got) < size || !bytes.HasSuffix(want, got)) {
			t.Errorf("subscriber %d received %d bytes after its pause, want the end of the stream", i, len(got))
		}
		w.drop()
	}
	testkit.Must(t, x.shard.Close(t.Context(), stream.EndShutdown))
	synctest.Wait()
	if n := budget.Used(memory.Egress); n != 0 {
		t.Errorf("ended subscriptions use %d bytes, want 0", n)
	}
}

// busyResponse blocks one shard's writes while the subscriber reads another shard's event.
type busyResponse struct{ *fakeStream }

func (busyResponse) SharedWrites() uint64 { return uint64(time.Now().UnixMilli()) }

func TestStalledSubscribersEndEarlyOnlyUnderPressure(t *testing.T) {
	for name, c := range map[string]struct {
		limit     int64
		queue     stream.Queue
		shared    bool
		wantEnded bool
	}{
		"enough memory":         {limit: 1 << 30},
		"pressure":              {limit: 1 << 20, wantEnded: true},
		"reading another shard": {limit: 1 << 20, shared: true},
		"blocking":              {limit: 1 << 20, queue: stream.Queue{OnFull: stream.Block}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget := memory.New(c.limit, nil)
				x := newFixture(t, Config{Memory: budget}, stream.Config{Memory: budget, Queue: c.queue})
				var ends []<-chan stream.End
				for range 100 {
					w := newFakeStream(0)
					defer w.drop()
					var writer Writer = w
					if c.shared {
						writer = busyResponse{w}
					}
					_, end := x.run(t, writer)
					ends = append(ends, end)
				}
				healthy := newFakeStream(1 << 30)
				x.run(t, healthy)
				for range 10 {
					x.publish(t, 2000)
					time.Sleep(time.Second)
				}
				got, _, _ := healthy.offsets(t)
				consecutive(t, got, 10)
				ends = slices.DeleteFunc(ends, func(end <-chan stream.End) bool { return len(end) == 0 })
				for _, end := range ends {
					if e := <-end; e.Reason != stream.EndSlow || !errors.Is(e.Err, errStalled) {
						t.Errorf("a subscription ended with %+v, want the reason slow and %q", e, errStalled)
					}
				}
				if (len(ends) > 0) != c.wantEnded {
					t.Errorf("%d subscriptions ended, want any: %t", len(ends), c.wantEnded)
				}
			})
		})
	}
}
