package route

import "felix.dev/felix/broker/stream"

// Key identifies a shard and is never reused. A recreated stream has a new incarnation, so it never receives publishes
// that were meant for its predecessor.
type Key struct {
	Incarnation string // 32 hexadecimal digits
	Shard       uint32
}

// State is this broker's view of a shard's owner.
type State struct {
	// Local is the shard, if this broker serves it now.
	Local *stream.Shard
	// Node and Addr are the remote owner and its client address, if they are known. Node is never this broker.
	Node, Addr string
	// Generation increases with every change of owner. It is the Raft term or the owner epoch.
	Generation uint64
	// Reason explains why neither Local nor Node is set. Empty means stream.ReasonNotReady.
	Reason string
	// Gone reports that the shard's stream was deleted or is not known here yet. The other fields are then unset.
	Gone bool
	// Lost reports that the shard's only copy is lost. Local and Node are then unset.
	Lost bool
}

// Table maps shards to their owners. Its methods are called often and concurrently, and must not block.
type Table interface {
	Lookup(Key) State
	// Changed returns a channel that is closed when a result of Lookup may have changed. Call Changed before Lookup, so
	// that no change is missed.
	Changed() <-chan struct{}
}
