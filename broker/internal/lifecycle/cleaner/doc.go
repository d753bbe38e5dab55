// Package cleaner compacts a broker's Durable and Quorum shards by key.
//
// A shard's leader commits which records may be removed, and every broker removes them from its own log.
// One goroutine, which calls [Run], does both for all of a broker's shards, with one pass at a time.
// The leader waits for consumer groups, within the limits of [compaction.GroupWait].
// A shard without new records or due tombstones is not visited. See docs/internals/storage.md.
//
// [KeepTombstones] decides which tombstones must stay because they delete values in other shards.
// [IndexTimestamps] maintains the indexes for searches by time, with the same pacing.
package cleaner
