package registry

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

func TestQueueSerializesAndCoalescesOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, release := catalog.Name{Stream: "slow"}, make(chan struct{})
		var runs atomic.Int32
		q := newQueue(func(name catalog.Name) error {
			if name == slow {
				runs.Add(1)
				<-release
			}
			return nil
		})
		defer q.close()
		for range 10 {
			q.add(slow)
			synctest.Wait()
		}
		testkit.Must(t, q.add(catalog.Name{Stream: "other"}).wait(t.Context()))
		if n := runs.Load(); n != 1 {
			t.Errorf("%d concurrent runs", n)
		}
		close(release)
		synctest.Wait()
		if n := runs.Load(); n != 2 || len(q.items) != 0 || q.workers != 0 {
			t.Errorf("%d runs, %d items and %d workers, want 2, 0 and 0", n, len(q.items), q.workers)
		}
	})
}

func TestQueueRetriesUntilSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		q := newQueue(func(catalog.Name) error {
			if runs.Add(1) < 3 {
				return io.ErrShortWrite
			}
			return nil
		})
		first := q.add(catalog.Name{})
		time.Sleep(time.Hour)
		q.close()
		if runs.Load() != 3 || !errors.Is(first.err, io.ErrShortWrite) {
			t.Errorf("%d runs, first result %v", runs.Load(), first.err)
		}
		if err := q.add(catalog.Name{}).err; !errors.Is(err, ErrClosed) {
			t.Errorf("after close: %v", err)
		}
	})
}
