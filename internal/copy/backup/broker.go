package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/cenkalti/backoff/v5"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/revocations"
)

// Broker is the part of the admin API that backups use.
type Broker interface {
	admin.Backups
	admin.StateBackups
	revocations.Broker
	Entries(ctx context.Context) ([]admin.Stream, error)
	ConsumerGroups(ctx context.Context, query admin.ConsumerGroupQuery) (admin.ConsumerGroupList, error)
	Readiness(ctx context.Context) (admin.Readiness, error)
}

// listStreams waits until the broker is ready and returns its streams. Until a broker has responded, errors such as an
// untrusted certificate or a wrong scheme are not retried.
func listStreams(ctx context.Context, b Broker) ([]admin.Stream, error) {
	reached := false
	return retry(ctx, func(ctx context.Context) ([]admin.Stream, error) {
		// A broker that is still joining its cluster lists only some streams, or none.
		readiness, err := b.Readiness(ctx)
		if err != nil {
			if !reached && !isUnavailable(err) {
				err = backoff.Permanent(err)
			}
			return nil, err
		}
		reached = true
		if err := adminretry.CheckReady(readiness); err != nil {
			return nil, err
		}
		return b.Entries(ctx)
	})
}

// retry is adminretry.Do, with an explanation for a broker that lacks the route.
func retry[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	v, err := adminretry.Do(ctx, request)
	if admin.IsUnknownPath(err) {
		err = fmt.Errorf("the broker does not support backups and must be upgraded: %w", err)
	}
	return v, err
}

// isUnavailable reports whether a stopped or restarting broker can be the cause of err.
func isUnavailable(err error) bool {
	if e, ok := errors.AsType[*admin.Error](err); ok {
		return e.Retry != admin.RetryFatal
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "remote error" // a TLS alert
	}
	network, ok := errors.AsType[net.Error](err)
	return ok && network.Timeout() || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func isStreamDeleted(err error) bool {
	e, ok := errors.AsType[*admin.Error](err)
	return ok && e.Detail != nil && e.Detail.Reason == admin.ReasonStreamDeleted
}
