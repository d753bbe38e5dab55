package stream

import "felix.dev/felix/broker/seglog"

// ProducerState follows the idempotent producers of a log that is being copied and has no Shard. It is not safe for
// concurrent use.
type ProducerState struct{ producers *producers }

// NewProducerState returns a state without producers.
func NewProducerState() *ProducerState { return &ProducerState{newProducers()} }

// Replay adds the log's next record.
func (s *ProducerState) Replay(r seglog.Record) { s.producers.replay(r) }

// Restore replaces the state with a snapshot.
func (s *ProducerState) Restore(snapshot []byte) error { return s.producers.restore(snapshot) }

// Reset forgets all producers.
func (s *ProducerState) Reset() { s.producers = newProducers() }

// Snapshot encodes the state as Hooks.SnapshotState does.
func (s *ProducerState) Snapshot() []byte { return s.producers.snapshot() }

// ProducerSnapshot returns the state of a durable shard's idempotent producers, which covers the records below the
// offset next. Those records may not all be committed yet. The snapshot is nil for other kinds of shard.
func (s *Shard) ProducerSnapshot() (snapshot []byte, next uint64) {
	d, ok := s.store.(*durableShard)
	if !ok {
		return nil, 0
	}
	d.appendMu.Lock()
	defer d.appendMu.Unlock()
	return d.producers.snapshot(), d.log.Next()
}
