package adminapi

import (
	"maps"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/stream"
)

// reportKafkaGroups returns the progress of a shard's Kafka groups. The row parameter names the shard and its broker.
func reportKafkaGroups(shard *stream.Shard, row admin.ConsumerGroupShard) *shardGroups {
	rowOf := func(p kafkagroups.Progress) admin.ConsumerGroupShard {
		return admin.ConsumerGroupShard{Shard: row.Shard, Broker: row.Broker, Committed: p.Committed, Tail: p.Tail, Lag: p.Lag}
	}
	report := &shardGroups{Groups: make(map[string]admin.ConsumerGroupShard), New: rowOf(kafkagroups.InitialProgress(shard))}
	report.Lost = shard.Cleaning().KafkaLosses()
	for name, p := range kafkagroups.ListProgress(shard) {
		report.Groups[name] = rowOf(p)
	}
	return report
}

// mergeKafkaGroups is mergeGroups for the Kafka groups of the reports.
func mergeKafkaGroups(streamName admin.Name, shards []*shardGroups) []admin.ConsumerGroup {
	var reports []*shardGroups
	native, kafka := make(map[string]admin.ConsumerGroupShard), make(map[string]admin.ConsumerGroupShard)
	for _, k := range shards {
		maps.Copy(native, k.Groups)
		if k.Kafka != nil {
			reports = append(reports, k.Kafka)
			maps.Copy(kafka, k.Kafka.Groups)
		}
	}
	merged, listed := mergeGroups(streamName, reports), listedKafkaNames(kafka, native)
	for i := range merged {
		g := &merged[i]
		g.Group, g.KafkaGroup = listed[g.Group], g.Group
	}
	return merged
}

// listedKafkaNames returns the name under which each Kafka group is listed. A native group may have any name, so the
// prefix is repeated until the name is unique.
func listedKafkaNames[K, N any](kafka map[string]K, native map[string]N) map[string]string {
	listed, taken := make(map[string]string), make(map[string]bool)
	for name := range native {
		taken[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(kafka)) {
		unique := admin.KafkaGroupPrefix + name
		for taken[unique] {
			unique = admin.KafkaGroupPrefix + unique
		}
		listed[name], taken[unique] = unique, true
	}
	return listed
}
