package backoff

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"

	"felix.dev/felix/internal/base/sleep"
)

// Each delay is random between 0 and twice the base delay. The base delay starts at Initial and doubles up to shortBase.
// In a long series it grows further, up to longBase, so that many clients do not poll throughout an outage.
const (
	Initial   = 100 * time.Millisecond
	shortBase = time.Second
	longBase  = 15 * time.Second
	// seriesShare divides the time that a series has waited to give the base delay. A delay therefore prolongs an
	// outage by at most an eighth.
	seriesShare = 16
	// seriesGap is the time without a Wait after which the base delay returns to Initial.
	seriesGap = time.Minute
)

// Backoff is the state of one series of attempts. It is not safe for concurrent use.
type Backoff struct {
	delays backoff.ExponentialBackOff
	// Attempts is the number of attempts since the last Reset. The caller increments it.
	Attempts int

	waited   time.Duration // sum of the delays
	lastWait time.Time     // when the last delay ended
}

// New returns a Backoff at the start of a series.
func New() *Backoff {
	b := &Backoff{delays: backoff.ExponentialBackOff{InitialInterval: Initial, RandomizationFactor: 1, Multiplier: 2, MaxInterval: shortBase}}
	b.Reset()
	return b
}

// Reset starts a new series: Attempts returns to 0 and the base delay to Initial.
func (b *Backoff) Reset() {
	b.Attempts = 0
	b.ResetDelay()
}

// ResetDelay returns the base delay to Initial and leaves Attempts unchanged.
func (b *Backoff) ResetDelay() {
	b.delays.Reset()
	b.waited = 0
}

// next returns a delay that starts now.
func (b *Backoff) next(now time.Time) time.Duration {
	if now.Sub(b.lastWait) > seriesGap {
		b.ResetDelay()
	}
	b.delays.MaxInterval = min(max(shortBase, b.waited/seriesShare), longBase)
	d := b.delays.NextBackOff()
	b.waited, b.lastWait = b.waited+d, now.Add(d)
	return d
}

// Wait sleeps for the next delay, or for atLeast if that is longer. If ctx ends first, it returns the context's cause.
func (b *Backoff) Wait(ctx context.Context, atLeast time.Duration) error {
	d := max(b.next(time.Now()), atLeast)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return sleep.For(ctx, d)
}
