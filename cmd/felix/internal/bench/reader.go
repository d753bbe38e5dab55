package bench

import (
	"context"
	"errors"

	"felix.dev/felix/client"
)

// batchSource is the part of *client.Subscription that a subscriber uses.
type batches interface {
	NextBatch(ctx context.Context) ([]client.Event, error)
	Close() error
}

// subscriber is a subscription and its delivery counts.
type reader struct {
	tally   *tally
	window  *window
	sub     batches
	stalled bool // not read during the measurement
	started bool
}

// run reads until the subscription ends. It returns nil if the subscription was closed.
func (r *reader) run(ctx context.Context) error {
	for {
		events, err := r.sub.NextBatch(ctx)
		if err != nil {
			if errors.Is(err, client.ErrClosed) || ctx.Err() != nil {
				return nil //nolint:nilerr // the session closed the subscription
			}
			return r.tally.end(err)
		}
		r.tally.take(events)
		r.window.delivered()
	}
}
