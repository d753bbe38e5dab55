package bench

import (
	"context"
	"errors"

	"felix.dev/felix/client"
)

// batchSource is the part of *client.Subscription that a subscriber uses.
type batchSource interface {
	NextBatch(ctx context.Context) ([]client.Event, error)
	Close() error
}

// subscriber is a subscription and its delivery counts.
type subscriber struct {
	tally   *tally
	window  *window
	sub     batchSource
	stalled bool // whether the subscription is deliberately left unread during the measurement
	started bool
}

// run reads until the subscription ends. Closing it, lag and a lost connection are not errors.
func (r *subscriber) run(ctx context.Context) error {
	for {
		events, err := r.sub.NextBatch(ctx)
		if err != nil {
			if errors.Is(err, client.ErrClosed) || ctx.Err() != nil {
				return nil //nolint:nilerr // the session closed the subscription
			}
			return r.tally.recordEnd(err)
		}
		r.tally.observe(events)
		r.window.notifyDelivery()
	}
}
