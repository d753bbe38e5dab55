// Package cluster manages a broker's cluster membership. It discovers, bootstraps or joins
// the cluster, replicates the catalog, opens the local Raft group replicas, and moves
// members, leaders and shards to their assigned brokers.
//
// The catalog is the state machine of the metadata group (group 0). Every broker is a
// member of that group: up to five are voters and the rest are learners. Any broker can
// change the catalog with Propose and read its in-memory copy with State.
//
// Stream data is handled by the state machines that Config.NewMachine creates. Package
// placement computes assignments, and this package carries them out. The formats of the
// metadata log and the address book ([Book]) are in docs/internals/formats/cluster.md.
//
// # Invariants
//
//   - A Raft server is identified by its node and its data directory. A node with a new
//     data directory is a new server. The old server is removed first; the new one joins as
//     a learner and becomes a voter after catching up.
//   - A group's leader changes membership one server at a time. Each change is recorded in
//     the catalog before the next begins.
//   - Each group is bootstrapped once, by the broker that bootstrapped the cluster.
//   - A replica is removed only after it is closed and the latest catalog confirms that it
//     is not assigned to this broker.
//   - A removed or replaced broker is notified and stops (Done). It cannot depose a leader
//     in the meantime.
//   - Membership does not expire. A broker that is down retains its assignments until it is
//     drained or removed.
//   - A forced recovery changes the cluster id before it touches any Raft state, and admits
//     no broker until it has finished. Old members stop when they see the new id.
//   - A command is applied once, even if it is proposed several times.
//
// # Concurrency
//
// New starts no goroutines. Start starts the following, and Close stops and waits for them:
//
//   - one per peer, which exchanges status reports periodically and on changes;
//   - one that watches the catalog, and one that propagates its commits;
//   - one per open replica, which changes the group's membership while this broker leads
//     it;
//   - one that opens and closes replicas;
//   - the placement controller, which acts while this broker leads the metadata group;
//   - one that migrates shards to this broker.
package cluster
