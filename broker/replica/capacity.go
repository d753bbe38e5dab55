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
	// fullErr is set if the shard had no capacity. An idempotent publish or a command is still proposed, because
	// it may succeed without appending, as a duplicate does.
	fullErr *stream.Error
}

// reserve returns the item for a publish, and reserves capacity for it in a KeepAll shard. The limit is
// checked only against the leader's log and pending publishes. Replicas append every committed entry.
func (s *shard) reserve(p *stream.Publish) pendingPublish {
	i := pendingPublish{s: s, p: p}
	set := s.settings.Load()
	if set == nil || !set.KeepAll {
		return i
	}
	i.reservedBytes = p.Room()
	pending := s.reservedBytes.Add(i.reservedBytes) // before reading the log's size, so that a concurrent apply is counted twice instead of missed
	if pending+s.log.Stats().Bytes > set.MaxBytes {
		s.reservedBytes.Add(-i.reservedBytes)
		i.reservedBytes, i.fullErr = 0, stream.NoRoom(set.MaxBytes)
	}
	return i
}

// complete releases the item's reservation and completes the publish.
func (i *pendingPublish) complete(r stream.Result) {
	if i.reservedBytes != 0 {
		i.s.reservedBytes.Add(-i.reservedBytes)
	}
	if i.fullErr != nil && errors.Is(r.Err, stream.ErrNoRoom) {
		r.Err = i.fullErr
	}
	i.p.Done(r)
}
