package bench

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// errStalled ends a run in which nothing was delivered for a window's stallTimeout.
var errStalled = errors.New("timed out waiting for delivery to a healthy subscriber")

const (
	// defaultStallTimeout exceeds the time that a broker may wait, under any overflow policy, before it
	// disconnects a slow subscriber.
	defaultStallTimeout = 40 * time.Second
	// pollInterval is how often a blocked publisher checks the window. Publishers poll because a wake-up signal would
	// add work to every subscriber for every batch.
	pollInterval = 200 * time.Microsecond
)

// window limits the records that are published but not yet delivered to a stream's slowest healthy subscriber.
// The stream's publishers share it.
type window struct {
	size    int64 // maximum number of undelivered records
	tallies []*tally
	// stallTimeout is how long outstanding deliveries may make no progress before the run fails with errStalled.
	stallTimeout time.Duration
	sent         atomic.Int64
	minDelivered atomic.Int64 // lower bound on the delivered count of every active subscriber

	// wake, if not nil, is signalled by subscribers after each batch, so that polling does not slow a small window.
	wake    chan struct{}
	waiting atomic.Bool

	mu sync.Mutex
	// slowest is the index of the subscriber that last blocked the publishers. That subscriber is checked first, so an
	// unsuccessful poll usually reads one counter.
	slowest int
}

func newWindow(size int, tallies []*tally, wakeups bool) *window {
	w := &window{size: int64(size), tallies: tallies, stallTimeout: defaultStallTimeout}
	if wakeups {
		w.wake = make(chan struct{}, 1)
	}
	return w
}

// acquire blocks until the window has capacity for one more record.
func (w *window) acquire(ctx context.Context) error {
	if w.sent.Add(1)-w.minDelivered.Load() <= w.size {
		return nil
	}
	err := w.wait(ctx)
	if err != nil {
		w.sent.Add(-1)
	}
	return err
}

func (w *window) wait(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Wait until the window has capacity for several records. A publisher that resumed after every delivery would send
	// batches of one record.
	slack := w.size / 16
	if w.wake != nil {
		slack = 0
	}
	seen, since := w.minDelivered.Load(), time.Now()
	for {
		w.waiting.Store(true)
		low, ok := w.allReceived(w.sent.Load() - w.size + slack)
		if ok {
			w.waiting.Store(false)
			w.minDelivered.Store(low)
			return nil
		}
		if low > seen {
			seen, since = low, time.Now()
		} else if time.Since(since) > w.stallTimeout {
			return errStalled
		}
		if err := w.pause(ctx); err != nil {
			return err
		}
	}
}

// pause waits until the window should be checked again. It times out even if wake is set, because a subscription that
// has ended never signals wake.
func (w *window) pause(ctx context.Context) error {
	d := pollInterval
	if w.wake != nil {
		d = 100 * time.Millisecond
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-w.wake:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// notifyDelivery wakes a blocked publisher. Subscribers call it after each batch.
func (w *window) notifyDelivery() {
	if w.wake != nil && w.waiting.Load() {
		sleep.Wake(w.wake)
	}
}

// allReceived reports whether every active subscriber has received the given number of records. If so, low is their
// lowest count. Otherwise low is the count of the first subscriber found to be behind.
func (w *window) allReceived(need int64) (low int64, ok bool) {
	low, found := int64(0), false
	n := len(w.tallies)
	for k := range n {
		i := (w.slowest + k) % n
		t := w.tallies[i]
		if t.ended.Load() {
			continue
		}
		got := t.delivered.Load()
		if got < need {
			w.slowest = i
			return got, false
		}
		if !found || got < low {
			low, found = got, true
		}
	}
	if !found { // all subscriptions have ended
		return w.sent.Load(), true
	}
	return low, true
}

// drain waits until every active subscriber has received all sent records.
func (w *window) drain(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen, since := int64(-1), time.Now()
	for {
		low, ok := w.allReceived(w.sent.Load())
		if ok {
			w.minDelivered.Store(low)
			return nil
		}
		if low != seen {
			seen, since = low, time.Now()
		} else if time.Since(since) > w.stallTimeout {
			return errStalled
		}
		t := time.NewTimer(pollInterval)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
	}
}
