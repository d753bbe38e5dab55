package service

import (
	"context"

	"felix.dev/felix/broker/stream"
)

// ReserveRequest charges the memory of a request that is not a Call to the budgets for requests in flight. It may wait.
func (s *Session) ReserveRequest(n int64) *stream.Error {
	if !acquireAll(s.inFlightBudgets(), n, &s.Wait) {
		return s.waitError(s.svc.Overloaded("request_queue_full", "too many requests are in flight"))
	}
	return nil
}

// ReleaseRequest returns all or part of the bytes that ReserveRequest charged.
func (s *Session) ReleaseRequest(n int64) { releaseAll(s.inFlightBudgets(), n) }

// Polls returns a context that ends when the shutdown begins. Long polls must then return.
func (s *Service) Polls() context.Context { return s.polls }
