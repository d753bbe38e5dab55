package dialer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Race dials addrs in order and returns the first success. It starts the next attempt after the stagger delay or after
// a failure, so that a dead address at the front costs little. If the final callback returns true for an error, Race
// stops and returns that error. If all attempts fail, the error is an *AllFailedError. Race waits for its goroutines
// and passes late successes to the discard callback.
//
// An attempt that calls yield starts the next attempt too, but keeps running. If Race is itself an attempt of another
// Race, it yields once all its own attempts have yielded or failed.
func Race[T any](parent context.Context, addrs []string, stagger time.Duration,
	dial func(context.Context, string) (T, error), final func(error) bool, discard func(T),
) (T, error) {
	type result struct {
		i     int
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	var none T
	results := make(chan result, len(addrs))
	yields := make(chan int, len(addrs))
	errs := make([]error, len(addrs))
	started, running := 0, 0
	timer := time.NewTimer(stagger)
	defer timer.Stop()
	start := func() {
		if started == len(addrs) {
			return
		}
		i := started
		started++
		running++
		timer.Reset(stagger)
		attempt := context.WithValue(ctx, yieldKey{}, sync.OnceFunc(func() { yields <- i }))
		go func() {
			v, err := dial(attempt, addrs[i])
			results <- result{i, v, err}
		}()
	}
	passed := make([]bool, len(addrs)) // the attempts that have yielded or failed
	pass := func(i int) {
		if passed[i] {
			return
		}
		passed[i] = true
		start()
		if running > 0 && !slices.Contains(passed, false) {
			yield(parent)
		}
	}
	drain := func() {
		cancel()
		for ; running > 0; running-- {
			if r := <-results; r.err == nil {
				discard(r.value)
			}
		}
	}
	start()
	for running > 0 {
		select {
		case <-timer.C:
			start()
		case i := <-yields:
			pass(i)
		case r := <-results:
			running--
			switch {
			case r.err == nil:
				drain()
				return r.value, nil
			case final(r.err) || ctx.Err() != nil:
				drain()
				return none, r.err
			}
			errs[r.i] = fmt.Errorf("%s: %w", addrs[r.i], r.err)
			pass(r.i)
		}
	}
	return none, &AllFailedError{Errs: errs}
}

type yieldKey struct{}

// yield tells the Race that passed ctx to an attempt that the attempt is unlikely to succeed soon.
func yield(ctx context.Context) {
	if notify, ok := ctx.Value(yieldKey{}).(func()); ok {
		notify()
	}
}

// AllFailedError reports that every attempt of a Race failed. Errs has one error per address, in the order tried.
type AllFailedError struct{ Errs []error }

func (e *AllFailedError) Error() string { return errors.Join(e.Errs...).Error() }

// Unwrap returns the error for each address.
func (e *AllFailedError) Unwrap() []error { return e.Errs }
