package backoff

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Each delay is random between 0 and twice the base delay. The base delay starts at Initial and doubles up to maxBase.
const (
	Initial = 100 * time.Millisecond
	maxBase = time.Second
)

// Backoff is the state of one series of attempts. It is not safe for concurrent use.
type Backoff struct {
	delays backoff.ExponentialBackOff
	// Attempts is the number of attempts since the last Reset. The caller increments it.
	Attempts int
}

// New returns a Backoff at the start of a series.
func New() *Backoff {
	b := &Backoff{delays: backoff.ExponentialBackOff{InitialInterval: Initial, RandomizationFactor: 1, Multiplier: 2, MaxInterval: maxBase}}
	b.Reset()
	return b
}

// Reset starts a new series: Attempts returns to 0 and the base delay to Initial.
func (b *Backoff) Reset() {
	b.Attempts = 0
	b.ResetDelay()
}

// ResetDelay returns the base delay to Initial and leaves Attempts unchanged.
func (b *Backoff) ResetDelay() { b.delays.Reset() }

// Wait sleeps for the next delay, or for atLeast if that is longer. If ctx ends first, it returns the context's cause.
func (b *Backoff) Wait(ctx context.Context, atLeast time.Duration) error {
	d := max(b.delays.NextBackOff(), atLeast)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
