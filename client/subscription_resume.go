package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// interruption is the state of a subscription between two event streams.
type loss struct {
	// cause is the error that ended the previous event stream.
	cause error
	// lastErr is the error of the last attempt to resume, or nil if there was none.
	last error
	// graceful is set if the stream ended without a connection failure. The first attempt then has no backoff.
	orderly bool
	lagged  *LaggedError
	// addr is the broker to try first, or "" for any.
	addr  string
	since time.Time
	// spent is the total time that read calls have spent resuming.
	spent time.Duration
}

// notFoundGrace is how long a resume retries not_found, because a broker that has just started may have an incomplete
// catalog.
const notFoundPatience = 5 * time.Second

// electionTime is how long the backoff stays at its minimum while brokers report no reachable leader. A growing delay
// could double the time to recover from an election.
const electionTime = 1500 * time.Millisecond

// handleEnd handles the last frame of an event stream.
func (s *Subscription) ended(end *ending) {
	l := &loss{orderly: true, addr: end.addr}
	if end.lagged {
		l.lagged = &LaggedError{ResumeFrom: end.resumeFrom}
		l.cause = l.lagged
	} else {
		l.cause = errors.New("the shard moved to another broker")
	}
	s.lost(l)
}

// detach closes an event stream that has ended, records the interruption, and calls OnLagged or OnLost.
func (s *Subscription) lost(l *loss) {
	l.since = time.Now()
	s.mu.Lock()
	a := s.attached
	s.attached = nil
	s.mu.Unlock()
	if a != nil {
		a.leave()
	}
	s.in, s.loss = nil, l
	s.dec.rest, s.dec.left = nil, 0
	switch {
	case l.lagged != nil && s.cfg.OnLagged != nil:
		s.cfg.OnLagged(l.lagged.ResumeFrom, s.Position())
	case l.lagged == nil && s.cfg.OnLost != nil:
		s.cfg.OnLost(l.cause)
	}
}

// resume opens a new event stream at the current position. Any error except that of ctx ends the subscription.
func (s *Subscription) resume(ctx context.Context) error {
	switch {
	case s.cfg.NoReconnect && s.loss.lagged != nil:
		return s.finish(s.loss.lagged)
	case s.cfg.NoReconnect || !s.dec.known:
		return s.finish(s.lostError())
	}
	began := time.Now()
	earlier := s.loss.spent
	ctx, cancel := context.WithDeadlineCause(ctx, began.Add(s.cfg.ResumeTimeout-earlier), errResumeTimeout)
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(s.shut, func() { stop(ErrClosed) })()
	for {
		err := s.tryResume(ctx)
		s.loss.spent = earlier + time.Since(began)
		switch {
		case err == nil:
			s.resumed()
			return nil
		case s.isShut():
			return ErrClosed
		case errors.Is(context.Cause(ctx), errResumeTimeout):
			return s.finish(s.lostError())
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !s.worthwhile(err):
			if isA[*CursorError](err) {
				return s.finish(err)
			}
			return s.finish(s.lostError())
		}
		s.client.log.Debug("failed to resume a subscription; retrying", "stream", s.target.stream.String(),
			"shard", s.target.shard, "position", s.Position(), "attempts", s.retry.Attempts, "error", err)
	}
}

// errResumeTimeout is the context cause when SubscribeConfig.ResumeTimeout expires.
var errResumeTimeout = errors.New("felix: timed out resuming the subscription")

// tryResume waits for the backoff and then makes one attempt to subscribe.
func (s *Subscription) tryResume(ctx context.Context) error {
	if s.retry.Attempts > 0 || !s.loss.orderly {
		if err := s.retry.Wait(ctx, askedWait(s.loss.last)); err != nil {
			return err
		}
	}
	s.retry.Attempts++
	addr := s.loss.addr
	s.loss.addr = "" // the address applies to one attempt only
	a, asked, err := s.client.attach(ctx, s.target, At(s.Position()), addr)
	if cursor, ok := errors.AsType[*CursorError](err); ok && s.cfg.SkipLost && cursor.Reason == wire.CursorTooOld {
		a, asked, err = s.client.attach(ctx, s.target, Earliest(), asked)
		if err == nil && a.hasOffsets && a.start < s.Position() { // a restore lost the position but kept older records
			a.leave()
			a, asked, err = s.client.attach(ctx, s.target, At(cursor.Available), asked)
		}
	}
	if err != nil {
		s.loss.last, s.loss.addr = err, s.client.instead(asked, err)
		if asked != "" && s.shardUnknown(err) {
			s.loss.addr = s.client.pool.FailOver(asked)
		}
		if asked != "" && (movesOver(err) || isA[*ConnectError](err)) && time.Since(s.loss.since) < electionTime {
			s.retry.ResetDelay()
		}
		return err
	}
	if !a.hasOffsets {
		a.leave()
		s.loss.last = &ProtocolError{Where: whereControl, Err: errors.New("the stream no longer has offsets")}
		return s.loss.last
	}
	s.mu.Lock()
	open := !s.isShut()
	if open {
		s.attached = a
	}
	s.mu.Unlock()
	if !open {
		a.leave()
		return ErrClosed
	}
	s.in, s.dec.id = a, a.id
	s.seekLeader(a)
	return nil
}

// shouldRetry reports whether to make another attempt after err.
func (s *Subscription) worthwhile(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok && e.Code == wire.CodeNotFound && s.loss.spent > notFoundPatience {
		return false
	}
	return retryable(err) || s.shardUnknown(err)
}

// shardUnknown reports whether err may come from a broker that has not learned of an added shard yet. Another broker has
// accepted the same request before.
func (s *Subscription) shardUnknown(err error) bool {
	return s.target.shard > 0 && codeOf(err) == wire.CodeInvalidRequest
}

// completeResume clears the interruption and calls OnResumed.
func (s *Subscription) resumed() {
	l := s.loss
	s.loss = nil
	if s.cfg.OnResumed != nil {
		s.cfg.OnResumed(Resumed{Position: s.Position(), Down: time.Since(l.since), Attempts: s.retry.Attempts, Broker: s.in.conn.Addr})
	}
}

// lostError returns the error for a subscription that will not resume.
func (s *Subscription) lostError() error {
	err := s.loss.cause
	if s.loss.last != nil {
		err = fmt.Errorf("%w; resuming: %w", err, s.loss.last)
	}
	return &LostError{Position: s.Position(), Resumable: s.dec.known, Err: err}
}
