package sleep

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// For waits for d. If ctx ends first, it returns the context's cause.
func For(ctx context.Context, d time.Duration) error { return UntilWoken(ctx, d, nil) }

// UntilWoken is like [For], but also returns nil as soon as it receives from wake.
func UntilWoken(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-wake:
	case <-time.After(d):
	}
	return nil
}

// Wake sends on wake without blocking. With a capacity of 1, signals are coalesced and stay pending until received.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Doubling returns a series of delays without jitter, which starts at first and doubles up to limit.
func Doubling(first, limit time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{InitialInterval: first, MaxInterval: limit, Multiplier: 2}
}

// Jitter returns a random duration between half of d and d.
func Jitter(d time.Duration) time.Duration {
	return d/2 + rand.N(max(d/2, 1)) //nolint:gosec // jitter is not security-sensitive
}
