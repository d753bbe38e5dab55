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
