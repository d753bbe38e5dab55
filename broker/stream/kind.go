package stream

import (
	"context"

	"felix.dev/felix/broker/seglog"
)

// writer orders a shard's publishes and commands. A memory or durable shard uses a sequencer. A replica or fed shard uses
// an externalWriter, which passes them to a Proposer.
type writer interface {
	publish(p *Publish)
	// submit accepts a validated command.
	submit(p *Publish)
	// drain processes the queue until it is empty or must wait for a commit. The caller has set queue.running.
	drain()
	// pendingEnd returns the ring's end position, including uncommitted writes. The caller has set queue.running.
	pendingEnd() position
	// confirmLeader returns nil if the local state includes every write that completed before the call.
	confirmLeader(ctx context.Context) error
}

// store describes where a shard's records are kept. Each of the four kinds of shard implements it.
type store interface {
	// history returns the source of the records that precede the tail ring, or false if there is none.
	history() (History, bool)
	// isRemote reports whether the records and the state are stored outside this broker.
	isRemote() bool
	oldest() uint64
	writtenEnd() uint64
	// logStats returns the statistics of the local log, or the zero value if there is none.
	logStats() seglog.Stats
	// overflowing returns logStats().Overflowing.
	overflowing() bool
}

// localLog implements the part of store that durable shards and replicas share.
type localLog struct{ log Log }

func (l localLog) history() (History, bool) { return l.log, true }
func (l localLog) isRemote() bool           { return false }
func (l localLog) logStats() seglog.Stats   { return l.log.Stats() }
func (l localLog) overflowing() bool        { return IsOverflowing(l.log) }

func (s *Shard) hasHistory() bool {
	_, ok := s.store.history()
	return ok
}
