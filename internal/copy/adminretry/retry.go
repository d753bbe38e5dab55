package adminretry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"felix.dev/felix/broker/admin"
)

const (
	// RequestTimeout limits one attempt.
	RequestTimeout = time.Minute
	// Timeout is how long an admin request is retried before it fails. It outlasts an election or a broker
	// restart.
	Timeout = 2 * time.Minute
	// retryNoticeDelay is how long a request is retried before the user is notified.
	retryNoticeDelay = 2 * time.Second
)

// ErrNotReady marks a response that is incomplete or stale. It is transient.
var ErrNotReady = errors.New("the broker is not ready")

type noticesKey struct{}

// WithNotices returns a context whose operations report warnings and delays to notify, possibly concurrently.
func WithNotices(ctx context.Context, notify func(text string)) context.Context {
	return context.WithValue(ctx, noticesKey{}, notify)
}

// Noticef reports a warning or a delay to the function given to WithNotices, if any.
func Noticef(ctx context.Context, format string, args ...any) {
	if notify, ok := ctx.Value(noticesKey{}).(func(string)); ok {
		notify(fmt.Sprintf(format, args...))
	}
}

// Do repeats an idempotent request for up to Timeout while its failure is transient.
func Do[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	policy := backoff.NewExponentialBackOff()
	policy.InitialInterval, policy.MaxInterval = 50*time.Millisecond, 2*time.Second
	began, reported := time.Now(), false
	report := func(err error, _ time.Duration) {
		if !reported && time.Since(began) >= retryNoticeDelay {
			reported = true
			Noticef(ctx, "retrying for up to %s: %v", Timeout, err)
		}
	}
	return backoff.Retry(ctx, func() (T, error) {
		ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
		defer cancel()
		v, err := request(ctx)
		if err != nil && !IsTransient(err) {
			err = backoff.Permanent(err)
		}
		return v, err
	}, backoff.WithBackOff(policy), backoff.WithMaxElapsedTime(Timeout), backoff.WithNotify(report))
}

// IsTransient reports whether repeating a failed request can succeed.
func IsTransient(err error) bool {
	if e, ok := errors.AsType[*admin.Error](err); ok {
		return e.Retry != admin.RetryFatal
	}
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, ErrNotReady)
}

// CheckReady returns an error unless a server with this readiness lists all streams.
func CheckReady(readiness admin.Readiness) error {
	// Only a relay has an upstream check. It lists only some streams and has no logs.
	if slices.ContainsFunc(readiness.Checks, func(c admin.Check) bool { return c.Name == "upstream" }) {
		return errors.New("the admin address belongs to a relay; use that of a broker")
	}
	for _, check := range readiness.Checks {
		if !check.Ready {
			return fmt.Errorf("%w (%s: %s); try again later or use another broker", ErrNotReady, check.Name, check.Message)
		}
	}
	return nil
}
