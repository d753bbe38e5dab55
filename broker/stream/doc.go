// Package stream implements a shard: an ordered log with contiguous offsets, its committed
// mark (high watermark), the tail ring shared by live subscribers, and its subscriptions.
//
// The package does no network or file I/O. Records arrive as the byte region of a publish
// and are stored in a [Log]. [Subscription.Next] returns encoded frames for package egress
// to write.
//
// # Data flow
//
//	Publish -> queue -> sequencer: form a write group, deduplicate, encode into the tail ring (not yet visible)
//	        -> Log.Append -> commit: expose the ring bytes, advance the mark, wake watchers, call Done
//
// # Invariants
//
//   - A shard runs one sequencer at a time, so offsets are contiguous and assigned in queue
//     order.
//   - mark <= next. Subscribers never pass the committed mark, and ring bytes beyond it are
//     not visible.
//   - Offsets are never reused under a name: a recreated stream starts above its
//     predecessor.
//   - Ring bytes below chunk.visible are immutable, so any number of subscribers can share
//     them.
//   - A subscription's cursor moves only in Advance, after the bytes have been written.
//   - Publish.Done is called exactly once for every publish, including on failure.
//   - A replica (OpenReplica) has no sequencer. Publishes go to its Proposer, and Apply
//     appends committed entries from a single goroutine. A replica fills the ring and
//     accepts subscriptions only while it is the leader.
package stream
