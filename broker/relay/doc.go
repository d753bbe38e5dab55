// Package relay serves streams stored on upstream brokers. It opens one upstream
// subscription per active shard, shares it among all local subscribers, and forwards
// publishes upstream.
//
// The package has no log or catalog, and leaves client connections and authorization to
// package server. It feeds the mirrors of package stream, which provide the tail ring,
// subscriptions and lag limits.
//
// # Data flow
//
//	upstream -> feed (unmodified frames) -> stream.Shard.Feed -> tail ring -> subscribers
//	publisher -> stream.Shard -> client.Forwarder -> upstream -> unmodified response
//
// A subscriber that starts behind the tail ring uses a separate upstream subscription until
// it reaches the ring. History slots limit how many subscribers do so at once.
//
// # Invariants
//
//   - Offsets, skipped offsets, lost positions and stream ends come from upstream. A
//     subscriber can switch to another relay or to an upstream broker without gaps or
//     duplicates.
//   - One goroutine feeds each shard in order and resumes at its last offset after an
//     interruption. If upstream no longer retains that offset, subscribers must
//     resubscribe.
//   - A stream deleted upstream ends the same way on the relay. A recreated stream never
//     serves records of its predecessor.
//   - Subscribers receive upstream's offset errors (too old, in the future).
//   - Each publish receives one response, upstream's. If that response is lost, the publish
//     is resent only if it is idempotent.
//   - All state of a stream is released after the idle timeout.
//
// # Concurrency
//
// A relay has one goroutine that closes idle streams and one per active shard. A closing
// stream has one until its subscribers have left. Close waits for all of them.
package relay
