// Package kafkagroups implements the consumer groups of Kafka's classic protocol. They are separate from the claim-based
// groups of package groups.
//
// One broker, the coordinator, serves the membership. A group is a pure state machine that receives the time
// with each call. A join or sync that cannot complete yet is reported as pending, and repeating it is safe, so no
// response is ever owed to a particular connection. Coordinator adds the lock, timers, waits and memory limits.
//
// The coordinator stores a snapshot of each changed group in the catalog before a member learns of the change, and the
// next coordinator continues from those snapshots. Coordinator.Run is the only goroutine that waits for the catalog.
//
// Committed offsets are in the state of each shard. A commit carries the fence that the coordinator issued for it, and a
// shard rejects a commit whose fence is older than the stored one.
//
// A member ID is a secret: only principals with permission on all the group's streams can learn it.
package kafkagroups
