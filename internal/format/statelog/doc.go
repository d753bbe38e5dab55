// Package statelog stores a shard's state in the subdirectory "state" of its log.
//
// Every shard with state has a snapshot file. A Durable shard also has a [Log] of the changes
// since that snapshot. A Quorum shard needs none, because it replays its Raft log.
// The formats are in docs/internals/formats/state.md.
package statelog
