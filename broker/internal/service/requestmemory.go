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

// ReserveDecoding is like ReserveRequest for a frame that no budget counts. The frame is charged during a wait.
func (s *Session) ReserveDecoding(n, frameBytes int64) *stream.Error {
	s.Wait.received = frameBytes
	defer func() { s.Wait.received = 0 }()
	return s.ReserveRequest(n)
}

// ReleaseRequest returns all or part of the bytes that ReserveRequest charged.
func (s *Session) ReleaseRequest(n int64) { releaseAll(s.inFlightBudgets(), n) }

// Polls returns a context that ends when the shutdown begins. Long polls must then return.
func (s *Service) Polls() context.Context { return s.polls }
