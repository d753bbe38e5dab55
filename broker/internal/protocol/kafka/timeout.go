package kafka

import (
	"context"
	"time"
)

// sharedTimeout lets consecutive requests share a context, because creating one is a large part of a small fetch.
type sharedTimeout struct {
	ctx      context.Context
	cancel   context.CancelFunc
	deadline time.Time
}

// get returns a context that ends with parent, or after between 7/8 of timeout and timeout. The next call may cancel
// it. All calls must pass the same parent.
func (s *sharedTimeout) get(parent context.Context, timeout time.Duration) context.Context {
	if s.ctx != nil {
		if left := time.Until(s.deadline); timeout-timeout/8 <= left && left <= timeout {
			return s.ctx
		}
		s.cancel()
	}
	s.deadline = time.Now().Add(timeout)
	s.ctx, s.cancel = context.WithDeadline(parent, s.deadline)
	return s.ctx
}

// deadlineSlack is the time by which a sharedDeadline can be late.
const deadlineSlack = time.Second

// sharedDeadline lets consecutive requests share a socket deadline, because setting one modifies a timer.
type sharedDeadline struct{ at time.Time }

// renew ensures that at least timeout is left. All calls must pass the same timeout and setter.
func (d *sharedDeadline) renew(timeout time.Duration, set func(time.Time) error) error {
	if time.Until(d.at) >= timeout {
		return nil
	}
	d.at = time.Now().Add(timeout + min(timeout/8, deadlineSlack))
	return set(d.at)
}
