package relay

import (
	"context"
	"sync/atomic"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
)

// Validate implements backend.Backend. It accepts every spec, because the upstream brokers have validated it.
func (u *Upstream) Validate(*catalog.StreamSpec) error { return nil }

// Open implements backend.Backend.
func (u *Upstream) Open(*catalog.Entry) backend.Stream { return &relayedStream{upstream: u} }

// relayedStream implements backend.Stream. The relay.Relay owns the shards, and closes them
// when it retires the stream or shuts down.
type relayedStream struct {
	upstream *Upstream
	current  atomic.Pointer[snapshot]
}

// Configure implements backend.Stream.
func (s *relayedStream) Configure(_ context.Context, e *catalog.Entry) error {
	next := s.upstream.snapshot(e.Spec.Name)
	if next == nil || &next.entry != e {
		return backend.NotReady("the stream changed upstream", nil)
	}
	s.current.Store(next)
	return nil
}

// Status implements backend.Stream.
func (s *relayedStream) Status(shard int) backend.Status {
	if c := s.current.Load(); c != nil && shard < len(c.shards) {
		return c.shards[shard]
	}
	return backend.Status{}
}

// Seal is rejected on a relay.
func (s *relayedStream) Seal(context.Context, *catalog.Entry) ([]catalog.ShardEnd, error) {
	return nil, errReadOnly
}

// Delete does nothing, like Drain and Close, because relay.Relay closes the shards.
func (s *relayedStream) Delete(context.Context) error { return nil }

func (s *relayedStream) Drain(context.Context) error { return nil }

func (s *relayedStream) Close() error { return nil }
