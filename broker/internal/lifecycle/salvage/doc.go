// Package salvage returns lost Durable shards to service when the data directory that has them reappears.
//
// A broker that starts on an empty directory, as after a failed mount, is a new instance and replaces the registered
// one. The catalog still assigns the Durable shards to the replaced instance, so no broker serves them and they accept
// no writes. Their files therefore stay current, unlike the directory's Raft state, whose votes and logs the groups
// have abandoned.
//
// The replaced instance never rejoins. Its directory is quarantined, or an administrator copies it into the quarantine
// of the current one. The current instance then takes over each lost shard:
//
//  1. It recovers the shard with the quarantined write-ahead log, and checks that the stream has not changed in a way
//     that needed the shard.
//  2. It cancels a move of the shard to another broker, which fails if that broker has already become the owner.
//  3. It marks the shard's directory with its origin, and renames it into the data directory.
//  4. It commits a move of the shard to itself. All releases apply these catalog commands, so no format version is needed.
//
// # Invariants
//
//   - The files are durably in place before the catalog assigns the shard, so it is never opened empty.
//   - Every step can be repeated after a crash, and no step deletes records.
//   - Only files of the instance that the catalog names are used, and none from before a forced recovery.
//
// # Concurrency
//
// One goroutine calls [Service.Run]. The other methods are safe for concurrent use.
package salvage
