// Package compaction decides when a shard is compacted by key, and coordinates a shard with its broker's cleaner.
//
// [Decide] reads no clock and does no I/O. A [Control] is safe for concurrent use. Package cleaner uses both.
package compaction
