package backup

import (
	"bytes"

	"felix.dev/felix/internal/format/shardstate"
)

// kafkaStampBytes is the size of the fence and the time of last use, which start the value of a Kafka group's offset.
// See docs/internals/formats/kafka-groups.md.
const kafkaStampBytes = 24

// resetKafkaOffsets prepares the offsets of Kafka groups among the entries for a shard whose records end at next. A
// group that is ahead of next moves there, because its offset would otherwise be out of range. The fence belongs to
// another deployment and the time of last use would expire the groups of an old backup, so both are cleared. Unlike a
// standby, a restore also clears the flags in those fields, which a broker of an earlier release would misread.
func resetKafkaOffsets(entries []shardstate.Change, next uint64) {
	for i := range entries {
		c := &entries[i]
		if !c.IsKafkaOffset() || len(c.Value) < kafkaStampBytes {
			continue
		}
		if int64(c.Version) > 0 { // Kafka clients can commit negative offsets
			c.Version = min(c.Version, next)
		}
		c.Value = bytes.Clone(c.Value)
		clear(c.Value[:kafkaStampBytes])
	}
}
