// Package groups implements consumer groups: work queues over one shard of a stream.
//
// A poll claims records for one consumer until it settles them or a deadline passes. A group's whole state is in the
// shard state: a header, pages of unfinished records, and dead letters. The [Coordinator] applies a group's queued
// requests to the pages that they touch, stores the changes with one command, and then responds. It caches nothing, so
// a new leader, a restarted broker and the brokers of a Postgres stream need no recovery step.
//
// # Invariants
//
//   - Every offset below group.next is either open or finished: acknowledged, dead-lettered, or without a record.
//   - In an ordered group, each key with open records has exactly one that is not waiting, the key's head.
//   - A waiting record is delivered only in a run, to the consumer that claims its key's head.
//   - A record's copy exists while the record is a dead letter, or was redriven and is still open.
//   - A revoked claim is the head of its key. Only such a claim is open at or above group.next.
//   - A response is sent only after the state that it depends on is committed.
//   - The methods of group are deterministic. They receive the time and the log in a shardView.
//
// All exported functions are safe for concurrent use. No goroutine outlives a call.
package groups
