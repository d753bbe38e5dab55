package backend

import (
	"context"
	"math"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// OperationTimeout limits one blocking step of a reconcile, such as a proposal or closing a shard. The step's context
// is then cancelled, so that one stalled stream cannot occupy a worker indefinitely.
const OperationTimeout = 5 * time.Second

// Backend stores the streams of one or more durability classes.
type Backend interface {
	// Validate returns an error if this broker cannot serve an otherwise valid spec.
	Validate(spec *catalog.StreamSpec) error
	// Open returns the state for one incarnation of a stream. It does no I/O: the first Configure opens the shards.
	Open(e *catalog.Entry) Stream
}

// Stream is this broker's part of one incarnation of a stream. Status may be called at any
// time. The reconciler serializes all other calls.
type Stream interface {
	// Configure opens, updates and closes shards to match e. It is idempotent and is retried
	// after an error. It undoes Seal if e is no longer Deleting.
	Configure(ctx context.Context, e *catalog.Entry) error
	// Status describes a shard. It must not block, because a cluster member calls it on the publish path.
	Status(shard int) Status
	// Seal stops writes to the shards that this broker leads or owns. It returns their final offsets, and may omit
	// those that e already records. If only some shards fail, it returns the other shards' offsets and an error.
	Seal(ctx context.Context, e *catalog.Entry) ([]catalog.ShardEnd, error)
	// Delete releases a stream that no longer exists and removes its data. Subscribers can
	// finish reading until ctx ends. No other call follows.
	Delete(ctx context.Context) error
	// Drain begins a shutdown. Accepted publishes complete, and subscriptions end after the committed records.
	Drain(ctx context.Context) error
	// Close flushes and closes the logs after Drain.
	Close() error
}

// DeleteChecker is a Stream that can reject its deletion before that begins. CheckDelete may be called at any time.
type DeleteChecker interface {
	CheckDelete(ctx context.Context) error
}

// Status describes one shard as this broker sees it.
type Status struct {
	// Shard is the local copy, which may be a follower. It is nil if there is none.
	Shard *Shard
	// Problem explains why a local copy is missing or not loaded, if the cause is known.
	Problem *Problem
	// Handle receives publishes and subscriptions outside a cluster. It is nil if the shard failed to open.
	Handle stream.Place
	// Route identifies the broker that serves the shard. The registry fills in Addr.
	Route route.State
	// Leader is the leader of the shard's Raft group, if it has one.
	Leader string
}

// Key returns the routing key of a shard.
func Key(e *catalog.Entry, shard int) route.Key {
	return route.Key{Incarnation: e.Incarnation, Shard: uint32(shard)}
}

// NotReady returns a retryable error for clients of a stream that cannot be served.
func NotReady(message string, cause error) *stream.Error {
	return &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: message, Err: cause}
}

// EndReported reports whether the catalog has the final offset of a shard.
func EndReported(e *catalog.Entry, shard int) bool {
	for _, known := range e.Ends {
		if known.Shard == uint32(shard) {
			return true
		}
	}
	return false
}

// UnknownEnd returns the final offset to report for a shard that cannot be opened. It is
// beyond any offset that the shard can have reached.
func UnknownEnd(e *catalog.Entry, shard int) uint64 {
	return max(math.MaxUint64/4, e.NewLogOffset(shard)+1<<48)
}
