// Package metadata gives the reconciler one view of the desired streams, whether a file
// ([File]) or the cluster's metadata Raft group ([Raft]) stores them.
//
// Deletion has the same two phases in both. The entry is first marked Deleting. The
// reconciler then seals the shards and reports their final offsets, and the last report
// replaces the entry with a tombstone. File stores the first phase in memory only, so a crash
// or a failed write cancels the deletion.
//
// The package starts no goroutines.
package metadata
