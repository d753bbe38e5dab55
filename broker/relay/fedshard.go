package relay

import (
	"context"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Mirror returns the relay's handle for one shard of source, a stream in the caller's catalog. It returns a retryable
// error while the relay and the catalog disagree about the stream. An error is a *stream.Error.
func (r *Relay) Mirror(ctx context.Context, source *stream.Stream, index uint32) (stream.Place, error) {
	stale := &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady,
		Message: "the stream has just been created or changed",
	}
	s, err := r.Open(ctx, source.Name)
	if err != nil {
		if r.toStreamError(err).Code == wire.CodeNotFound {
			return nil, stale
		}
		return nil, err
	}
	s.incarnation.CompareAndSwap(nil, new(source.Incarnation))
	if *s.incarnation.Load() != source.Incarnation {
		s.retire(stream.EndShutdown, "the stream was recreated")
		return nil, stale
	}
	if int(index) >= len(s.shards()) {
		s.grow(uint32(len(source.Places())))
	}
	if shards := s.shards(); int(index) < len(shards) {
		return shards[index], nil
	}
	return nil, stale
}

// Mirrors returns a stream's fed shards in order, or nil if the stream is not open.
func (r *Relay) Mirrors(name stream.Name) []*stream.Shard {
	if s := r.findOpen(name); s != nil {
		return s.Mirrors()
	}
	return nil
}
