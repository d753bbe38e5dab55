// Package kafkagroups implements the consumer groups of Kafka's classic protocol. They are separate from the claim-based
// groups of package groups.
//
// Membership is in the memory of one broker, the coordinator. A group is a pure state machine that receives the time
// with each call. A join or sync that cannot complete yet is reported as pending, and repeating it is safe, so no
// response is ever owed to a particular connection. Coordinator adds the lock, timers, waits and memory limits.
//
// Committed offsets are in the state of each shard. A commit carries the fence that the coordinator issued for it, and a
// shard rejects a commit whose fence is older than the stored one.
//
// A member ID is a secret: only principals with permission on all the group's streams can learn it.
package kafkagroups
