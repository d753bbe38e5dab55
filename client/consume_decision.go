package client

import (
	"errors"
	"time"
)

var (
	// ErrClaimLost is the cause (see context.Cause) with which Consume cancels a handler's context when the claim on
	// the handler's record has ended. Another consumer may be processing the record.
	ErrClaimLost = errors.New("felix: the claim on the record was lost")

	// ErrGracePeriodEnded is the cause with which a stopping Consume cancels its handlers' contexts after
	// ConsumeConfig.GracePeriod.
	ErrGracePeriodEnded = errors.New("felix: the consumer is stopping and its grace period has ended")
)

// decision is a handler's error that specifies what happens to the record.
type decision struct {
	err    error
	giveUp bool
	delay  time.Duration
}

// RetryAfter returns an error that makes Consume redeliver the handler's record after delay, up to 12h, instead of the
// group's backoff. The attempt counts, so the record becomes a dead letter if it was the last. The result wraps err and
// may itself be wrapped. A nil err postpones the record without slowing the consumer down.
func RetryAfter(delay time.Duration, err error) error { return &decision{err: err, delay: delay} }

// GiveUp returns an error that makes Consume turn the handler's record into a dead letter without further attempts.
// The text of the handler's error becomes the dead letter's reason. The result wraps err, which may be nil, and may
// itself be wrapped.
func GiveUp(err error) error { return &decision{err: err, giveUp: true} }

func (d *decision) Error() string {
	switch {
	case d.err != nil:
		return d.err.Error()
	case d.giveUp:
		return "the handler gave up"
	}
	return "the handler postponed the record by " + d.delay.String()
}

func (d *decision) Unwrap() error { return d.err }
