package replica

import (
	"errors"

	"felix.dev/felix/broker/stream"
)

// item is one publish that is queued or in flight.
type item struct {
	s        *shard
	p        *stream.Publish
	reserved int64 // bytes reserved against the limit of a KeepAll shard
	// full is set if the shard had no capacity. An idempotent publish or a command is still proposed, because
	// it may succeed without appending, as a duplicate does.
	full *stream.Error
}

// reserve returns the item for a publish, and reserves capacity for it in a KeepAll shard. The limit is
// checked only against the leader's log and pending publishes. Replicas append every committed entry.
func (s *shard) reserve(p *stream.Publish) item {
	i := item{s: s, p: p}
	set := s.settings.Load()
	if set == nil || !set.KeepAll {
		return i
	}
	i.reserved = p.Room()
	pending := s.reservedBytes.Add(i.reserved) // before reading the log's size, so that a concurrent apply is counted twice instead of missed
	if pending+s.log.Stats().Bytes > set.MaxBytes {
		s.reservedBytes.Add(-i.reserved)
		i.reserved, i.full = 0, stream.NoRoom(set.MaxBytes)
	}
	return i
}

// done releases the item's reservation and completes the publish.
func (i *item) done(r stream.Result) {
	if i.reserved != 0 {
		i.s.reservedBytes.Add(-i.reserved)
	}
	if i.full != nil && errors.Is(r.Err, stream.ErrNoRoom) {
		r.Err = i.full
	}
	i.p.Done(r)
}
