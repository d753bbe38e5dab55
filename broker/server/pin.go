package server

import (
	"context"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// catchUpWait limits how long a session waits for shards that its client learned of from another broker.
const catchUpWait = time.Second

// pin is the shard count that a session's client batches its keys by.
type pin struct {
	shards  uint32 // 0 selects the stream's current count
	routing wire.Routing

	width *wire.PublishWidth // the last publish_width, or nil

	watched stream.Name
	changed chan struct{} // capacity 1; signals a change of the watched stream
	unwatch func()        // nil if no stream is watched
}

func (p *pin) stopWatching() {
	if p.unwatch != nil {
		p.unwatch()
		p.unwatch = nil
	}
}

// fits reports whether st has, or could have grown from, the pinned shards.
func (p *pin) fits(st *stream.Stream) bool {
	return p.shards <= uint32(len(st.Places())) && p.routing == st.Routing
}

func shardsMismatch() *stream.Error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: wire.ReasonShardsMismatch,
		Message: "the stream has fewer shards than the batch was built for, or different routing",
	}
}

// publishWidth serves publish_width, which has no response.
func (s *session) publishWidth(m *wire.PublishWidth) error {
	if len(m.TenantID)+len(m.Namespace)+len(m.Stream) > keepName {
		m = nil // no stream has such a name
	}
	s.pin.width = m
	return nil
}

// pinnedShards returns the shard count that maps a batch's key, or 0 for the stream's current count.
//
// A client that sends publish_width puts one key in a batch, so only its idempotent batches depend on the count.
func (s *session) pinnedShards(st *stream.Stream, keyed, idempotent bool) (uint32, *stream.Error) {
	p := &s.pin
	if w := p.width; w != nil && idempotent && w.Stream == st.Name.Stream && w.Namespace == st.Name.Namespace {
		p = &pin{shards: w.Shards, routing: w.Routing}
	}
	if p.shards != 0 && keyed && !p.fits(st) {
		return 0, shardsMismatch()
	}
	return p.shards, nil
}

// pinShards serves pin_shards. It has no response: the publishes that follow report a missing stream or permission.
func (s *session) pinShards(m *wire.PinShards) error {
	if len(m.Namespace)+len(m.Stream) > keepName {
		return fatal(wire.CodeInvalidRequest, "pin_shards: the stream name is too long")
	}
	s.pin.shards, s.pin.routing = m.Shards, m.Routing
	name := stream.Name{Tenant: m.TenantID, Namespace: m.Namespace, Stream: m.Stream}
	if m.Shards == 0 || s.mayKnowOf(name) != nil {
		return nil //nolint:nilerr // the next publish reports the missing permission
	}
	s.watchPinned(name) // before the lookup, so that no change is missed
	st := s.publishable(name)
	if st != nil && !s.pin.fits(st) {
		st = s.catchUp(name)
	}
	if st != nil && (uint32(len(st.Places())) != m.Shards || st.Routing != m.Routing) {
		s.sendShardsChanged(st)
	}
	return nil
}

// publishable returns a stream, or nil if the session cannot publish to it.
func (s *session) publishable(name stream.Name) *stream.Stream {
	r, refusal := s.publishRoute([]byte(name.Tenant), []byte(name.Namespace), []byte(name.Stream))
	if refusal != nil {
		return nil
	}
	return r.stream
}

// catchUp waits briefly for a stream to fit the pin, and returns the result of publishable.
func (s *session) catchUp(name stream.Name) *stream.Stream {
	if refresh := s.srv.cfg.Refresh; refresh != nil {
		refresh(name)
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, catchUpWait)
	defer cancel()
	for {
		if st := s.publishable(name); st == nil || s.pin.fits(st) || ctx.Err() != nil {
			return st
		}
		select {
		case <-s.pin.changed:
		case <-ctx.Done():
		}
	}
}

func (s *session) watchPinned(name stream.Name) {
	if s.srv.cfg.Watch == nil || s.pin.unwatch != nil && s.pin.watched == name {
		return
	}
	s.pin.stopWatching()
	changed := make(chan struct{}, 1)
	s.pin.watched, s.pin.changed = name, changed
	s.pin.unwatch = s.srv.cfg.Watch(name, func(st *stream.Stream) {
		s.sendShardsChanged(st)
		select {
		case changed <- struct{}{}:
		default:
		}
	})
}

// sendShardsChanged does not block and may be called from any goroutine.
func (s *session) sendShardsChanged(st *stream.Stream) {
	s.out.reserve()
	s.out.settle(&wire.ShardsChanged{Shards: uint32(len(st.Places())), Routing: st.Routing})
}
