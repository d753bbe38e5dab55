package testkit

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Timeout limits a wait for an expected event. It turns a hang into a failure, and is not a performance target.
const Timeout = 2 * time.Minute

var errConditionFalse = errors.New("the condition is still false")

// Poll calls check every interval until it returns nil or ctx ends. It returns the last error that check returned
// before ctx ended, because a later one usually reports only the cancellation.
func Poll(ctx context.Context, interval time.Duration, check func(context.Context) error) error {
	var last error
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(interval):
		}
	}
}

// Retry calls check every interval until it returns nil, and fails the test with its last error after Timeout.
func Retry(t testing.TB, what string, interval time.Duration, check func(context.Context) error) {
	t.Helper()
	if err := pollUntilTimeout(interval, check); err != nil {
		t.Fatalf("%s: timed out after %v: %v", what, Timeout, err)
	}
}

// Eventually polls a cheap condition until it is true. After Timeout it logs the diagnostics and fails the test.
func Eventually(t testing.TB, what string, ok func() bool, diagnostics ...func() string) {
	t.Helper()
	err := pollUntilTimeout(4*time.Millisecond, func(context.Context) error {
		if !ok() {
			return errConditionFalse
		}
		return nil
	})
	if err != nil {
		for _, describe := range diagnostics {
			t.Log(describe())
		}
		t.Fatalf("%s: timed out after %v", what, Timeout)
	}
}

// pollUntilTimeout polls for up to Timeout. It avoids the test's context, which is cancelled before cleanups run.
func pollUntilTimeout(interval time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	return Poll(ctx, interval, check)
}
