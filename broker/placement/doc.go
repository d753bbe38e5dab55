// Package placement computes cluster assignments: the replicas and preferred leader of each
// Raft group, the owner of each unreplicated shard, and the group of each Quorum shard.
//
// A plan is a pure function of the catalog state and the set of brokers considered down.
// Package cluster carries it out. This package has no I/O, goroutines or locks.
//
// # Invariants
//
//   - A group's replicas are on different brokers and are spread across zones as evenly as
//     possible.
//   - A draining broker receives no new assignments and loses its existing ones if another
//     broker is available.
//   - Valid, balanced assignments do not change. A broker that is down retains its
//     assignments.
//   - The same view yields the same plan. Planning again after a plan is applied yields no
//     changes.
//
// Balancing moves one replica or leader at a time along a path from a loaded broker to a
// broker with at least two fewer. Every move reduces the imbalance, so balancing terminates
// and makes no unnecessary moves.
package placement
