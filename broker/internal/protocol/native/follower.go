package native

import (
	"time"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// handOnGrace is how long a feeder may take to end a subscription that its follower has handed on.
const handOnGrace = 500 * time.Millisecond

// resetIfStuck resets the event stream of a subscription that outlasts its period, because a feeder that waits for a hung
// disk cannot tell its subscriber to leave. The caller must call ended when the subscription ends. period may be nil.
func resetIfStuck(period *stream.Following, out *eventStream) (ended func()) {
	if period == nil {
		return func() {}
	}
	done := make(chan struct{})
	stop := period.AfterEnd(func() {
		select {
		case <-done:
		case <-time.After(handOnGrace):
			out.SendStream.CancelWrite(egress.ResetLost) // only the feeder may use out itself
		}
	})
	return func() {
		stop()
		close(done)
	}
}

// followInsteadOfProxying serves a request for proxying from the local replica, if that is a readable follower in the
// subscriber's zone. Otherwise it returns nil.
func (s *session) followInsteadOfProxying(src *service.Source, st *stream.Stream, index uint32, m *wire.Subscribe) *service.Subscription {
	if m.ProxyFor == "" || !s.svc.MayFollow(st, index, m.Zone) {
		return nil
	}
	at, err := s.conn.Resolve(st, index, nil)
	if err != nil || at.Shard != nil {
		return nil
	}
	return src.RegisterOnFollower(at, s.subscribeOptions(m))
}
