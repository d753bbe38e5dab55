package cluster

import (
	"math/rand/v2"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// wakeup wakes one goroutine. Signals are coalesced, and remain pending until received.
type wakeup chan struct{}

func newWakeup() wakeup { return make(wakeup, 1) }

func (k wakeup) signal() { sleep.Wake(k) }

// debounceDelay is how long a reconcile loop waits after a change, because changes arrive in bursts.
const debounceDelay = 30 * time.Millisecond

// jittered returns a random duration within 25% of d, so that brokers that started together do not act in
// lockstep.
func jittered(d time.Duration) time.Duration {
	return d*3/4 + rand.N(max(d/2, 1)) //nolint:gosec // jitter is not security-sensitive
}
