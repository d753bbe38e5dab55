package admin

import (
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// staleKafkaValuesWarning applies whether or not Kafka clients use the stream yet, because the former values stay.
const staleKafkaValuesWarning = "a Kafka consumer that reads this stream from the start, as after a restart, can end with a moved key's " +
	"replaced or deleted value, because it does not merge partitions; if Kafka consumers load current values, copy the records to a new stream"

// growthWarnings returns the warnings of an update that adds shards.
func growthWarnings(before, updated *Stream) (warnings []string) {
	if before.Spec.Shards == 0 || updated.Spec.Shards <= before.Spec.Shards {
		return nil
	}
	if updated.Spec.Compaction.Enabled && updated.Spec.Retention.MaxBytes > 0 {
		warnings = append(warnings, "each moved key leaves a value in its former shard, so the size limit must fit another copy of all current values")
	}
	if updated.Spec.Compaction.Enabled || updated.Spec.Retention.Compact {
		warnings = append(warnings, staleKafkaValuesWarning)
	}
	return append(warnings, hashWarnings(updated)...)
}

// hashWarnings warns if publishers choose shards themselves. With one shard, the broker cannot tell whether they agree.
func hashWarnings(updated *Stream) []string {
	if (shardplan.Layout{Placements: &updated.Placements}).Placement()&shardplan.Chosen == 0 {
		return nil
	}
	if updated.KeyWarning != "" {
		return []string{updated.KeyWarning}
	}
	if routing := updated.Spec.Routing; routing == wire.RoutingMurmur2.String() || routing == wire.RoutingCRC32.String() {
		return nil
	}
	return []string{"Kafka producers hash keys differently from other clients; if both write a key, " + shardplan.MixedAdvice}
}
