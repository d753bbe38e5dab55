package admin

import (
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

// discardWarnings returns warnings about the stored records that a stream loses in an update, given its old state and
// its new settings. A shard whose size this broker does not know is assumed to be affected.
func discardWarnings(before, updated *Stream) (warnings []string) {
	after := &updated.Spec
	memory := after.Durability == string(catalog.Memory)
	exceeds := func(limit int64) bool {
		return slices.ContainsFunc(before.Shards, func(s Shard) bool {
			size, known := s.LogBytes, s.LogBytes > 0
			if memory {
				size, known = s.TailBytes, s.TailBytes > 0 || s.Owner == ""
			}
			return !known || size > limit && s.OldestOffset < s.NextOffset
		})
	}
	endsCompaction := before.Spec.Compaction.Enabled && !after.Compaction.Enabled // uncompacted records then count too
	if limit := shardLimit(updated); (isLimitLowered(shardLimit(before), limit) || endsCompaction && limit > 0) && exceeds(limit) {
		warning := fmt.Sprintf("each shard now retains at most %d bytes; its oldest records beyond that are discarded", limit)
		if after.Shards > before.Spec.Shards {
			warning += fmt.Sprintf(" (the retention size is divided among %d shards)", after.Shards)
		}
		warnings = append(warnings, warning)
	}
	if age := after.Retention.MaxAge; isLimitLowered(before.Spec.Retention.MaxAge, age) && exceeds(0) {
		warnings = append(warnings, fmt.Sprintf("records older than %s are discarded", time.Duration(age)))
	}
	if memory && shardLimit(updated) == 0 && !rejectsNew(after) && (shardLimit(before) > 0 || rejectsNew(&before.Spec)) && exceeds(0) {
		warnings = append(warnings, "each shard now retains the broker's default tail size; its oldest records beyond that are discarded")
	}
	if after.Compaction.Enabled && !before.Spec.Compaction.Enabled && exceeds(0) {
		warnings = append(warnings, fmt.Sprintf("records that a later record with the same key supersedes are discarded (minimum lag %s, tombstone lifetime %s)",
			time.Duration(after.Compaction.MinLag), time.Duration(after.Compaction.TombstoneLifetime)))
	}
	return warnings
}

// isLimitLowered reports whether a change makes a limit stricter. Zero means unlimited.
func isLimitLowered[T ~int64](before, after T) bool {
	return after > 0 && (before == 0 || after < before)
}

func rejectsNew(spec *StreamSpec) bool { return spec.Retention.OnFull == string(catalog.RejectNew) }

// shardLimit returns the size above which a shard discards records, or 0 if the stream sets none.
func shardLimit(st *Stream) int64 {
	spec := &st.Spec
	switch {
	case rejectsNew(spec):
		return 0
	case spec.Durability == string(catalog.Memory) && spec.TailBytes > 0:
		return spec.TailBytes
	case spec.Retention.MaxBytes == 0:
		return 0
	}
	return max(1, st.ShardMaxBytes, spec.Retention.MaxBytes/int64(max(spec.Shards, 1)))
}
