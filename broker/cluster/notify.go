package cluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// notifier broadcasts changes to any number of waiters.
type notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

func newNotifier() *notifier { return &notifier{ch: make(chan struct{})} }

// changed returns a channel that is closed at the next change. To avoid missing a change, call changed before reading
// the state.
func (n *notifier) changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ch
}

func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.ch)
	n.ch = make(chan struct{})
}

// wakeup wakes one goroutine. Signals are coalesced, and remain pending until received.
type wakeup chan struct{}

func newWakeup() wakeup { return make(wakeup, 1) }

func (k wakeup) signal() {
	select {
	case k <- struct{}{}:
	default: // a signal is already pending
	}
}

// debounceDelay is how long a reconcile loop waits after a change, because changes arrive in bursts.
const debounceDelay = 30 * time.Millisecond

// debounce sleeps for debounceDelay. It returns false if ctx ends first.
func debounce(ctx context.Context) bool {
	t := time.NewTimer(debounceDelay)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// jittered returns a random duration within 25% of d, so that brokers that started together do not act in
// lockstep.
func jittered(d time.Duration) time.Duration {
	return d*3/4 + rand.N(max(d/2, 1)) //nolint:gosec // jitter is not security-sensitive
}
