// Package groups implements consumer groups: work queues over one shard of a stream.
//
// A poll claims records for one consumer until it acknowledges them or a deadline passes. A group's whole state,
// including its claims and delivery counts, is one value in the shard state. The [Coordinator] applies a group's queued
// requests to that value, stores the result once, and then responds. It caches nothing, so a new leader, a restarted
// broker and the brokers of a Postgres stream need no recovery step.
//
// # Invariants
//
//   - Every offset below group.next is either in group.open or finished: acknowledged, dead-lettered, or without a record.
//   - A response is sent only after the state that it depends on is committed.
//   - The methods of group are deterministic. They receive the time and the log as arguments.
//
// All exported functions are safe for concurrent use. The package starts no goroutines.
package groups
