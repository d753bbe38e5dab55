package stream

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

type countingWaker struct{ n atomic.Int64 }

func (w *countingWaker) Wake() { w.n.Add(1) }

// A lost wake-up costs one poll interval, and an idle shard causes no wake-ups.
func TestPollRecoversLostWakeUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openShard(t, Config{PollInterval: 5 * time.Second}, nil)
		w := new(countingWaker)
		s.Watch(w)
		defer s.Unwatch(w)
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := w.n.Load(); n != 0 {
			t.Errorf("%d wake-ups of an idle shard, want 0", n)
		}
		mustPublish(t, s, "x")
		if n := w.n.Load(); n != 1 {
			t.Fatalf("%d wake-ups for a commit, want 1", n)
		}
		time.Sleep(6 * time.Second) // simulate a lost wake-up
		synctest.Wait()
		if n := w.n.Load(); n != 2 {
			t.Errorf("%d wake-ups after a poll interval, want one more", n)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := w.n.Load(); n != 2 {
			t.Errorf("%d wake-ups in the quiet that follows, want no more", n)
		}
	})
}

// markWaker records the committed mark at each wake-up.
type markWaker struct {
	s    *Shard
	seen []uint64
}

func (w *markWaker) Wake() { w.seen = append(w.seen, w.s.Mark()) }

// The committed mark advances before the wake-up, so a watcher cannot miss it.
func TestTheMarkMovesBeforeTheWakeUp(t *testing.T) {
	s := openShard(t, Config{}, &fakeLog{auto: true})
	w := &markWaker{s: s}
	s.Watch(w)
	defer s.Unwatch(w)
	for range 3 {
		mustPublish(t, s, "x")
	}
	if d := cmp.Diff([]uint64{1, 2, 3}, w.seen); d != "" {
		t.Errorf("marks at the wake-ups (-want +got):\n%s", d)
	}
}

func TestPollsOfDifferentShardsEndTogether(t *testing.T) {
	const step = 100 * time.Millisecond
	for _, tc := range []struct{ since, delay, want time.Duration }{
		{0, 530 * time.Millisecond, 500 * time.Millisecond},
		{70 * time.Millisecond, 510 * time.Millisecond, 430 * time.Millisecond},
	} {
		if got := alignDelay(time.Unix(0, 0).Add(tc.since), tc.delay, step); got != tc.want {
			t.Errorf("align a delay of %v that starts at %v: got %v, want %v", tc.delay, tc.since, got, tc.want)
		}
	}
}
