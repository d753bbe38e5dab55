// Package statecopy copies the state of a shard to its standby in another cluster.
//
// The standby issues a cursor, the source answers it with a page, and the standby replaces the page's key range. A
// writable source provides the positions and settings of its groups. A demoted source, whose state no longer changes,
// provides everything. Neither side retains a snapshot, so any process can continue a copy.
//
// # Invariants
//
//   - A page is stored only if the standby has stored no other since it issued the cursor. The page was therefore read
//     after every page that it replaces.
//   - Each group's position is one entry, which never exceeds the standby's end.
//   - Message IDs are copied ahead of their records. [Settle] deletes those that have none.
//   - The other entries are valid only while shardstate.KeyComplete is at the standby's end. [Settle] deletes them otherwise.
//
// All functions are safe for concurrent use, and start no goroutine.
package statecopy
