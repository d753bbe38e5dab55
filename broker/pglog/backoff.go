package pglog

import (
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	firstBackoff = 250 * time.Millisecond
	// maxListenBackoff limits the delay between the listener's reconnection attempts.
	maxListenBackoff = 30 * time.Second
)

// newBackoff returns the delays between failed attempts, which double up to a limit.
func newBackoff(limit time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: firstBackoff, MaxInterval: max(limit, firstBackoff), Multiplier: 2, RandomizationFactor: 0.125,
	}
}

// jittered returns d plus or minus up to an eighth of d. The jitter callback returns a number in [0,1).
func jittered(d time.Duration, jitter func() float64) time.Duration {
	return d - d/8 + time.Duration(jitter()*float64(d)/4)
}
