package pglog

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	firstBackoff = 250 * time.Millisecond
	// maxListenBackoff bounds how long a listener stays away that failed again and again.
	maxListenBackoff = 30 * time.Second
)

// newBackoff returns the delays between failed attempts, which double up to a limit.
func newBackoff(limit time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: firstBackoff, MaxInterval: max(limit, firstBackoff), Multiplier: 2, RandomizationFactor: 0.125,
	}
}

// jittered is d, or up to an eighth more or less.
func jittered(d time.Duration, jitter func() float64) time.Duration {
	return d - d/8 + time.Duration(jitter()*float64(d)/4)
}

// sleep waits for d, for a kick or for the end of ctx, which it says.
func sleep(ctx context.Context, d time.Duration, kick <-chan struct{}) (over bool) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return true
	case <-kick:
	case <-t.C:
	}
	return false
}
