package replica

import (
	"errors"

	"felix.dev/felix/broker/stream"
)

// pendingPublish is one publish that is queued or in flight.
type pendingPublish struct {
	s             *shard
	p             *stream.Publish
	reservedBytes int64 // bytes reserved against the limit of a KeepAll shard
	// fullErr is set if the publish would exceed the shard's size limit. An idempotent publish or a command is still
	// proposed, because it may succeed without appending, for example as a duplicate.
	fullErr *stream.Error
}

// reserve wraps p in a pendingPublish and, in a KeepAll shard, reserves p's bytes against the size limit. Only the
// leader checks the limit, against its log and its pending publishes. Replicas append every committed entry.
func (s *shard) reserve(p *stream.Publish) pendingPublish {
	i := pendingPublish{s: s, p: p}
	set := s.settings.Load()
	if set == nil || !set.KeepAll {
		return i
	}
	i.reservedBytes = p.Room()
	// Reserve before reading the log's size, so that a concurrently applied publish is counted twice instead of
	// missed.
	pending := s.reservedBytes.Add(i.reservedBytes)
	if excess := pending + s.log.Stats().Bytes - set.MaxBytes; !s.Admits(p, excess, set.MaxBytes) {
		s.reservedBytes.Add(-i.reservedBytes)
		i.reservedBytes, i.fullErr = 0, s.FullError(set.MaxBytes)
	}
	return i
}

// complete releases the publish's reserved bytes and reports the result to the publisher.
func (i *pendingPublish) complete(r stream.Result) {
	if i.reservedBytes != 0 {
		i.s.reservedBytes.Add(-i.reservedBytes)
	}
	if i.fullErr != nil && errors.Is(r.Err, stream.ErrNoRoom) {
		r.Err = i.fullErr
	}
	i.p.Done(r)
}
