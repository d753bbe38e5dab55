package sizelimit

import (
	"fmt"
	"math"
	"slices"

	"felix.dev/felix/broker/catalog"
)

// Unknown is the size of a shard that did not report one.
const Unknown int64 = -1

// Each step lowers a limit by at least 1/minStep, which limits the number of catalog changes.
const minStep = 64

// Share returns one shard's equal share of a byte limit.
func Share(total int64, shards uint32) int64 { return max(1, total/int64(shards)) }

// OfShard returns the size limit of each shard of a stream that has a size limit.
func OfShard(s *catalog.StreamSpec) int64 {
	if !isDivided(s) {
		return equalShare(s)
	}
	return max(equalShare(s), min(s.ShardBytes, s.Retention.MaxBytes))
}

func equalShare(s *catalog.StreamSpec) int64 { return Share(s.Retention.MaxBytes, s.Shards) }

// discardsBySize reports whether the stream's size limit makes its shards discard records.
func discardsBySize(s *catalog.StreamSpec) bool {
	return s.Retention.MaxBytes > 0 && s.Retention.OnFull == catalog.DropOldest && (s.Durability != catalog.Memory || s.TailBytes == 0)
}

func isDivided(s *catalog.StreamSpec) bool { return s.Shards > 1 && discardsBySize(s) }

// capacity returns the size above which the stream's size limit makes a shard discard records.
func capacity(s *catalog.StreamSpec) int64 {
	if !discardsBySize(s) {
		return math.MaxInt64
	}
	return OfShard(s)
}

// fit returns the highest limit for each shard at which the known sizes add up to at most total.
func fit(sizes []int64, total int64) int64 {
	left := total
	for i, size := range slices.Sorted(slices.Values(sizes)) {
		if limit := left / int64(len(sizes)-i); size > limit {
			return limit
		}
		left -= max(size, 0)
	}
	return total
}

func mayExceed(sizes []int64, limit int64) bool {
	return slices.ContainsFunc(sizes, func(size int64) bool { return size == Unknown || size > limit })
}

// shardBytes returns the ShardBytes that gives each shard the limit, which is 0 for the equal share.
func shardBytes(s *catalog.StreamSpec, limit int64) int64 {
	if limit <= equalShare(s) {
		return 0
	}
	return limit
}

// AfterChange returns the ShardBytes of a stream whose settings change. sizes has the size of each existing shard.
func AfterChange(before, after *catalog.StreamSpec, sizes []int64) int64 {
	if !isDivided(after) || after.Shards == before.Shards && before.ShardBytes == 0 && !mayExceed(sizes, equalShare(after)) {
		return 0
	}
	if after.Compaction.Enabled { // the shards may fit once they are compacted; otherwise AfterGrowth lowers the limit
		sizes = nil
	}
	return shardBytes(after, min(capacity(before), fit(sizes, after.Retention.MaxBytes)))
}

// AfterRestore returns the ShardBytes of a restored stream. A backup's shards can be larger than their equal shares.
func AfterRestore(s *catalog.StreamSpec) int64 {
	if !isDivided(s) || s.Durability == catalog.Memory {
		return 0
	}
	return s.Retention.MaxBytes
}

// AfterGrowth returns the ShardBytes of a stream whose shards have reached the given sizes.
func AfterGrowth(s *catalog.StreamSpec, sizes []int64) int64 {
	current := OfShard(s)
	if limit := fit(sizes, s.Retention.MaxBytes); limit < current-current/minStep || limit <= equalShare(s) {
		current = limit
	}
	return shardBytes(s, current)
}

// CheckEqualShares returns an error if added shards could discard records from a stream that cannot have ShardBytes.
func CheckEqualShares(before, after *catalog.StreamSpec, sizes []int64) error {
	limit := AfterChange(before, after, sizes)
	if after.Shards == before.Shards || limit == 0 || !mayExceed(sizes, equalShare(after)) {
		return nil
	}
	return fmt.Errorf("%d shards would each retain only %d bytes, which would discard records: raise the retention size to %d bytes "+
		"in the same update, or finalize the upgrade first ('felix cluster finalize')",
		after.Shards, equalShare(after), min(limit, math.MaxInt64/catalog.MaxShards)*int64(after.Shards))
}

// CheckMovedValues returns an error if adding shards to a compacted stream could evict current values, because each moved
// key leaves a value in its former shard. sizes has the compacted size of each shard.
func CheckMovedValues(after *catalog.StreamSpec, sizes []int64) error {
	var needed int64
	for _, size := range sizes {
		needed += 2 * max(size, 0)
	}
	if !discardsBySize(after) || needed <= after.Retention.MaxBytes {
		return nil
	}
	return fmt.Errorf("each moved key leaves a value in its former shard, so the size limit would evict current values: "+
		"raise the retention size to at least %d bytes in the same update", needed)
}

// CheckRemoval returns an error if removing the size limit of a Memory stream could discard records, because its tail
// rings would shrink to the broker's default size.
func CheckRemoval(before, after *catalog.StreamSpec, sizes []int64, defaultTail int64) error {
	if after.Durability != catalog.Memory || after.TailBytes != 0 || after.Retention.MaxBytes != 0 ||
		OfShard(before) <= defaultTail || !mayExceed(sizes, defaultTail) {
		return nil
	}
	return fmt.Errorf("without a retention size, each shard of a Memory stream retains only the default tail size of %d bytes, "+
		"which would discard records: set the tail size in the same update", defaultTail)
}
